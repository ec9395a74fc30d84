#include "server/node/etcd/fields.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "core/assert.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/types.h"
#include "net/proto/etcd/kv.pb.h"

namespace lockstep::server::etcd {
namespace {

constexpr int kFieldMax = 15;  // a higher number needs a two-byte tag

template <class Out>
void WriteKeyValue(const kv::KeyValue& key_value, Out* out) {
  using Message = mvccpb::KeyValue;
  kv::CanonicalWriterTo<Out>(out)
      .Bytes(Message::kKeyFieldNumber, key_value.key)
      .Number(Message::kCreateRevisionFieldNumber, key_value.create_revision.value)
      .Number(Message::kModRevisionFieldNumber, key_value.mod_revision.value)
      .Number(Message::kVersionFieldNumber, key_value.version)
      .Bytes(Message::kValueFieldNumber, key_value.value)
      .Number(Message::kLeaseFieldNumber, key_value.lease.value);
}

std::size_t KeyValueBytes(const kv::KeyValue& key_value) {
  kv::ByteCount count;
  WriteKeyValue(key_value, &count);
  return count.size();
}

}  // namespace

std::size_t KeyValueFieldBytes(const kv::KeyValue& key_value) {
  return MessageFieldBytes(KeyValueBytes(key_value));
}

void AppendMessageHead(int field, std::size_t length, std::string* to) {
  CORE_ASSERT(field <= kFieldMax);
  kv::CanonicalWriter(to).Message(static_cast<unsigned>(field), length);
}

std::size_t MessageFieldBytes(std::size_t length) {
  kv::ByteCount count;
  kv::CanonicalWriterTo<kv::ByteCount>(&count).Message(kFieldMax, length);
  return count.size() + length;
}

void AppendMessage(int field, std::string_view message, std::string* to) {
  CORE_ASSERT(field <= kFieldMax);
  kv::CanonicalWriter(to).Present(static_cast<unsigned>(field), message);
}

void AppendKeyValue(int field, const kv::KeyValue& key_value, std::string* to) {
  AppendMessageHead(field, KeyValueBytes(key_value), to);
  WriteKeyValue(key_value, to);
}

void FieldsTail::Add(std::string encoded) {
  bytes_ += encoded.size();
  runs_.push_back({.encoded = std::move(encoded)});
}

void FieldsTail::Add(int field, std::vector<kv::KeyValue> keys) {
  for (const kv::KeyValue& key_value : keys) {
    bytes_ += KeyValueFieldBytes(key_value);
  }
  runs_.push_back({.encoded = {}, .field = field, .keys = std::move(keys)});
}

void FieldsTail::Add(FieldsTail&& other) {
  bytes_ += std::exchange(other.bytes_, 0);
  for (Run& run : std::exchange(other.runs_, {})) {
    runs_.push_back(std::move(run));
  }
}

void FieldsTail::AppendPiece(std::string* message) {
  const std::size_t begin = message->size();
  message->reserve(begin + std::min(bytes_, 2 * piece_bytes_));
  while (next_run_ < runs_.size() && message->size() - begin < piece_bytes_) {
    Run& run = runs_[next_run_];
    if (next_key_ < run.keys.size()) {
      const kv::KeyValue key_value = std::move(run.keys[next_key_++]);  // freed after encoding
      AppendKeyValue(run.field, key_value, message);
    } else {
      message->append(std::exchange(run.encoded, {}));
      ++next_run_;
      next_key_ = 0;
    }
  }
  bytes_ -= message->size() - begin;
}

std::unique_ptr<rpc::MessageTail> RepeatedStrings(int field, std::vector<std::string> strings,
                                                  std::size_t piece_bytes) {
  return RepeatedMessages(
      field, std::move(strings), [](std::string_view each) { return each; }, piece_bytes);
}

}  // namespace lockstep::server::etcd
