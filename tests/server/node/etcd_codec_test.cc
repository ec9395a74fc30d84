// Compares the hand-written encoders of etcd's responses with protobuf's.

#include <gtest/gtest.h>

#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include "core/kv/types.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/etcd/fields.h"
#include "server/node/etcd/kv_codec.h"

namespace lockstep::server::etcd {
namespace {

// Returns keys whose fields cover the boundaries of varint sizes.
std::vector<kv::KeyValue> KeysOfAllSizes() {
  constexpr std::uint64_t kLargest = std::numeric_limits<std::int64_t>::max();
  std::vector<kv::KeyValue> keys;
  for (const std::size_t size : {0, 1, 127, 128, 16'383, 16'384, 3'000'000}) {
    keys.push_back({.key = "a key", .value = std::string(size, 'v'), .version = size});
  }
  keys.push_back({.key = std::string(1000, '\0'),
                  .value = "value",
                  .create_revision = {kLargest},
                  .mod_revision = {kLargest},
                  .version = kLargest,
                  .lease = {kLargest}});
  keys.push_back({.key = "deleted", .value = {}, .mod_revision = {7}});
  return keys;
}

// The bytes must be identical, because a client may depend on the order of fields.
TEST(EtcdCodecTest, RangeEncodingMatchesProtobuf) {
  kv::RangeResult result{.found = KeysOfAllSizes()};
  result.found.resize(result.found.size() + 1000, {.key = "key", .value = std::string(200, 'v')});
  for (const bool more : {false, true}) {
    result.more = more;
    result.count = more ? 1'000'000 : 0;
    pb::RangeResponse expected;
    Encode(result, &expected);
    std::string written;
    const auto tail = EncodeInPieces(result, 64 << 10);
    ASSERT_EQ(tail->bytes(), expected.ByteSizeLong());
    tail->AppendPiece(&written);
    EXPECT_LT(written.size(), expected.ByteSizeLong());
    while (tail->bytes() > 0) {
      tail->AppendPiece(&written);
    }
    EXPECT_TRUE(written == expected.SerializeAsString());
  }
}

TEST(EtcdCodecTest, KeyValueEncodingMatchesProtobuf) {
  for (const kv::KeyValue& key_value : KeysOfAllSizes()) {
    mvccpb::Event expected;
    Encode(key_value, expected.mutable_kv());
    Encode(key_value, expected.mutable_prev_kv());
    std::string written;
    AppendKeyValue(mvccpb::Event::kKvFieldNumber, key_value, &written);
    AppendKeyValue(mvccpb::Event::kPrevKvFieldNumber, key_value, &written);
    EXPECT_TRUE(written == expected.SerializeAsString()) << key_value.key;
  }
}

}  // namespace
}  // namespace lockstep::server::etcd
