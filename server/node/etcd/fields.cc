#include "server/node/etcd/fields.h"

#include <cstddef>
#include <string>
#include <string_view>

#include "core/assert.h"
#include "core/kv/canonical_writer.h"
#include "core/kv/types.h"
#include "net/proto/etcd/kv.pb.h"

namespace lockstep::server::etcd {
namespace {

constexpr int kFieldMax = 15;  // one more, and its tag takes two bytes

template <class Out>
void Write(const kv::KeyValue& key_value, Out* out) {
  using Message = mvccpb::KeyValue;
  kv::CanonicalWriterTo<Out>(out)
      .Bytes(Message::kKeyFieldNumber, key_value.key)
      .Number(Message::kCreateRevisionFieldNumber, key_value.create_revision.value)
      .Number(Message::kModRevisionFieldNumber, key_value.mod_revision.value)
      .Number(Message::kVersionFieldNumber, key_value.version)
      .Bytes(Message::kValueFieldNumber, key_value.value)
      .Number(Message::kLeaseFieldNumber, key_value.lease.value);
}

std::size_t BytesOf(const kv::KeyValue& key_value) {
  kv::ByteCount count;
  Write(key_value, &count);
  return count.size();
}

}  // namespace

std::size_t KeyValueFieldBytes(const kv::KeyValue& key_value) {
  const std::size_t length = BytesOf(key_value);
  kv::ByteCount count;
  kv::CanonicalWriterTo<kv::ByteCount>(&count).Message(kFieldMax, length);
  return count.size() + length;
}

void AppendMessage(int field, std::string_view message, std::string* to) {
  CORE_ASSERT(field <= kFieldMax);
  kv::CanonicalWriter(to).Present(static_cast<unsigned>(field), message);
}

void AppendKeyValue(int field, const kv::KeyValue& key_value, std::string* to) {
  CORE_ASSERT(field <= kFieldMax);
  kv::CanonicalWriter(to).Message(static_cast<unsigned>(field), BytesOf(key_value));
  Write(key_value, to);
}

}  // namespace lockstep::server::etcd
