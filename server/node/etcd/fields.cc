#include "server/node/etcd/fields.h"

#include <google/protobuf/io/coded_stream.h>

#include <array>
#include <cstddef>
#include <cstdint>

#include "core/assert.h"
#include "net/proto/etcd/kv.pb.h"

namespace lockstep::server::etcd {
namespace {

using google::protobuf::io::CodedOutputStream;

constexpr int kFieldMax = 15;  // one more, and its tag takes two bytes

// A few short fields and the beginnings of long ones.
class Header {
 public:
  // Protobuf leaves out what is 0.
  void AddNumber(int field, std::uint64_t number) {
    if (number != 0) {
      AddTag(field, 0);
      end_ = CodedOutputStream::WriteVarint64ToArray(number, end_);
    }
  }
  // The bytes are to follow.
  void AddLength(int field, std::size_t length) {
    AddTag(field, 2);
    end_ = CodedOutputStream::WriteVarint64ToArray(length, end_);
  }
  void AddBytes(int field, std::string_view bytes) {
    if (!bytes.empty()) {
      AddLength(field, bytes.size());
    }
  }

  std::string_view view() const {
    return {reinterpret_cast<const char*>(bytes_.data()),
            static_cast<std::size_t>(end_ - bytes_.data())};
  }

 private:
  static constexpr std::size_t kFields = 4;
  static constexpr std::size_t kFieldBytesMax = 11;

  void AddTag(int field, int type) { *end_++ = static_cast<std::uint8_t>(field << 3 | type); }

  std::array<std::uint8_t, kFields * kFieldBytesMax> bytes_;
  std::uint8_t* end_ = bytes_.data();
};

// What a field takes, with its tag. Protobuf leaves out what is 0 or empty.
std::size_t NumberFieldBytes(std::uint64_t number) {
  return number == 0 ? 0 : 1 + CodedOutputStream::VarintSize64(number);
}
std::size_t TextFieldBytes(std::size_t length) { return NumberFieldBytes(length) + length; }

}  // namespace

std::size_t KeyValueFieldBytes(const kv::KeyValue& key_value) {
  const std::size_t length =
      TextFieldBytes(key_value.key.size()) + NumberFieldBytes(key_value.create_revision.value) +
      NumberFieldBytes(key_value.mod_revision.value) + NumberFieldBytes(key_value.version) +
      TextFieldBytes(key_value.value.size()) + NumberFieldBytes(key_value.lease.value);
  return 1 + CodedOutputStream::VarintSize64(length) + length;
}

void AppendMessage(int field, std::string_view message, std::string* to) {
  CORE_ASSERT(field <= kFieldMax);
  Header header;
  header.AddLength(field, message.size());
  to->append(header.view()).append(message);
}

void AppendKeyValue(int field, const kv::KeyValue& key_value, std::string* to) {
  using Message = mvccpb::KeyValue;
  const std::string_view value = key_value.value;
  Header before_key;
  before_key.AddBytes(Message::kKeyFieldNumber, key_value.key);
  Header before_value;
  before_value.AddNumber(Message::kCreateRevisionFieldNumber, key_value.create_revision.value);
  before_value.AddNumber(Message::kModRevisionFieldNumber, key_value.mod_revision.value);
  before_value.AddNumber(Message::kVersionFieldNumber, key_value.version);
  before_value.AddBytes(Message::kValueFieldNumber, value);
  Header after;
  after.AddNumber(Message::kLeaseFieldNumber, key_value.lease.value);
  CORE_ASSERT(field <= kFieldMax);
  Header whole;
  whole.AddLength(field, before_key.view().size() + key_value.key.size() +
                             before_value.view().size() + value.size() + after.view().size());
  to->append(whole.view()).append(before_key.view()).append(key_value.key);
  to->append(before_value.view()).append(value).append(after.view());
}

}  // namespace lockstep::server::etcd
