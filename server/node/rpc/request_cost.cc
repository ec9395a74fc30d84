#include "server/node/rpc/request_cost.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "net/reason.h"

namespace lockstep::server::rpc {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::internal::WireFormat;
using Wire = google::protobuf::internal::WireFormatLite;

// Protobuf keeps each field that it does not know, in an array that grows by doubling.
constexpr std::uint64_t kUnknownFieldBytes = 80;
// A packed number has at least one byte on the wire, and at most eight in such an array.
constexpr std::uint64_t kPackedNumberBytes = 16;
// An arena keeps each member of a oneof that a later one replaces.
constexpr std::uint64_t kReplacedChoiceBytes = 160;
// Unless it has operations, a request of this size needs so little that it is not examined.
constexpr std::size_t kUnexaminedBytes = 1024;
// No handler decodes deeper messages.
constexpr int kMessageDepthMax = 4 * kv::kCommandNestingMax + 1;

// Returns the type of the message in `field`, or null.
const Descriptor* MessageTypeOf(const FieldDescriptor& field) {
  const bool is_embedded_txn = field.number() == v1::ExecuteRequest::kTxnFieldNumber &&
                               field.containing_type() == v1::ExecuteRequest::descriptor();
  return is_embedded_txn ? etcdserverpb::TxnRequest::descriptor() : field.message_type();
}

std::uint64_t DecodedBytesMax(const MemoryLedger& ledger, std::uint64_t free_bytes) {
  return std::max(ledger.budget().decoded_requests, Budget::OneDecodedRequest(free_bytes));
}

class PartCounter {
 public:
  explicit PartCounter(std::uint64_t list_max) : list_max_(list_max) {}

  // A malformed message is counted up to its fault, at which protobuf stops too.
  void Count(const Descriptor& type, std::string_view message, int depth) {
    google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(message.data()),
                                              static_cast<int>(message.size()));
    std::array<std::uint64_t, 8> lengths =
        {};                   // by field number; lists of operations have low ones
    int groups = 0;           // all fields within one are unknown
    bool has_choice = false;  // of a oneof
    for (std::uint32_t tag = in.ReadTag(); tag != 0 && !has_too_many(); tag = in.ReadTag()) {
      const Wire::WireType wire_type = Wire::GetTagWireType(tag);
      const int number = Wire::GetTagFieldNumber(tag);
      std::string_view content;
      if (wire_type == Wire::WIRETYPE_LENGTH_DELIMITED) {
        int length = 0;
        if (!in.ReadVarintSizeAsInt(&length)) {
          return;
        }
        content = message.substr(static_cast<std::size_t>(in.CurrentPosition()),
                                 static_cast<std::size_t>(length));
        in.Skip(static_cast<int>(content.size()));
      } else if (wire_type == Wire::WIRETYPE_START_GROUP || wire_type == Wire::WIRETYPE_END_GROUP) {
        groups += wire_type == Wire::WIRETYPE_START_GROUP ? 1 : -1;
      } else if (!Wire::SkipField(&in, tag)) {
        return;
      }
      const FieldDescriptor* const field = groups == 0 ? type.FindFieldByNumber(number) : nullptr;
      if (field != nullptr && field->is_packable()) {
        other_bytes_ += kUnknownFieldBytes + kPackedNumberBytes * content.size();
      } else if (field == nullptr || WireFormat::WireTypeForFieldType(field->type()) != wire_type) {
        other_bytes_ += kUnknownFieldBytes;
      } else {
        const Descriptor* const inner = MessageTypeOf(*field);
        if (field->is_repeated()) {
          ++elements_;
          const auto index = static_cast<std::size_t>(number);
          longest_ = std::max(longest_, index < lengths.size() ? ++lengths[index] : 0);
        } else if (field->containing_oneof() != nullptr && std::exchange(has_choice, true)) {
          other_bytes_ += kReplacedChoiceBytes;
        }
        if (inner != nullptr && depth < kMessageDepthMax) {
          Count(*inner, content, depth + 1);
        }
      }
    }
  }

  bool has_too_many() const { return longest_ > list_max_ && elements_ > kDecodedOperationsMin; }
  std::uint64_t elements() const { return elements_; }
  std::uint64_t other_bytes() const { return other_bytes_; }

 private:
  const std::uint64_t list_max_;
  std::uint64_t elements_ = 0;
  std::uint64_t longest_ = 0;
  std::uint64_t other_bytes_ = 0;
};

}  // namespace

std::optional<std::uint64_t> RequestCost(const methods::Cost& cost, const Descriptor& type,
                                         std::string_view request, std::uint64_t operations_max) {
  const std::uint64_t copied = std::uint64_t{cost.request_copies} * request.size();
  if (!cost.has_operations && request.size() <= kUnexaminedBytes) {
    return copied;
  }
  PartCounter parts(cost.has_operations ? operations_max
                                        : std::numeric_limits<std::uint64_t>::max());
  parts.Count(type, request, 0);
  if (parts.has_too_many()) {
    return std::nullopt;
  }
  return copied + parts.elements() * cost.element_bytes + parts.other_bytes();
}

bool HasMemoryToDecode(const MemoryLedger& ledger, std::uint64_t bytes) {
  return bytes <= DecodedBytesMax(ledger, ledger.Available(MemoryAccount::kRequests));
}

absl::Status NoMemoryToDecode(const MemoryLedger& ledger, std::uint64_t bytes) {
  const std::uint64_t max = DecodedBytesMax(ledger, ledger.Attainable(MemoryAccount::kRequests));
  if (bytes <= max) {
    return absl::ResourceExhaustedError(absl::StrCat(net::kEtcdErrorPrefix, kNoMemoryForCall));
  }
  return absl::ResourceExhaustedError(absl::StrCat(
      net::kEtcdErrorPrefix, "the request needs ", bytes, " bytes once decoded, but at most ", max,
      " are available: split it, or raise memory-bytes-max"));
}

}  // namespace lockstep::server::rpc
