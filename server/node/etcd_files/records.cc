#include "server/node/etcd_files/records.h"

#include "core/kv/format/canonical_writer.h"
#include "net/proto/etcd/kv.pb.h"
#include "net/proto/etcd/lease.pb.h"

namespace lockstep::server::etcd_files {
namespace {

constexpr std::size_t kNumberBytes = 8;
constexpr std::size_t kChangeBytes = 2 * kNumberBytes + 1;
constexpr char kRevisionSeparator = '_';
constexpr char kTombstoneMark = 't';

}  // namespace

std::string BigEndian(std::uint64_t number) {
  std::string bytes(kNumberBytes, '\0');
  for (auto byte = bytes.rbegin(); byte != bytes.rend(); ++byte, number >>= 8) {
    *byte = static_cast<char>(number & 0xff);
  }
  return bytes;
}

std::optional<std::uint64_t> ReadBigEndian(std::string_view bytes) {
  if (bytes.size() != kNumberBytes) {
    return std::nullopt;
  }
  std::uint64_t number = 0;
  for (const char byte : bytes) {
    number = number << 8 | static_cast<unsigned char>(byte);
  }
  return number;
}

std::string ToBytes(const ChangeKey& key) {
  std::string bytes = BigEndian(key.revision) + kRevisionSeparator + BigEndian(key.sub);
  if (key.is_delete) {
    bytes += kTombstoneMark;
  }
  return bytes;
}

std::optional<ChangeKey> ReadChangeKey(std::string_view bytes) {
  ChangeKey key{.is_delete = bytes.size() == kChangeBytes + 1 && bytes.back() == kTombstoneMark};
  if ((bytes.size() != kChangeBytes && !key.is_delete) ||
      bytes[kNumberBytes] != kRevisionSeparator) {
    return std::nullopt;
  }
  key.revision = *ReadBigEndian(bytes.substr(0, kNumberBytes));
  key.sub = *ReadBigEndian(bytes.substr(kNumberBytes + 1, kNumberBytes));
  return key;
}

std::string ValueOf(const kv::KeyRowView& row) {
  using Fields = mvccpb::KeyValue;
  constexpr std::size_t kNumbersBytesMax = 48;
  std::string bytes;
  bytes.reserve(kNumbersBytesMax + row.key.size() + row.value.size());
  kv::CanonicalWriter writer(&bytes);
  writer.Bytes(Fields::kKeyFieldNumber, row.key);
  if (row.version != 0) {
    writer.Number(Fields::kCreateRevisionFieldNumber, row.create_revision.value)
        .Number(Fields::kModRevisionFieldNumber, row.id.revision.value)
        .Number(Fields::kVersionFieldNumber, row.version)
        .Bytes(Fields::kValueFieldNumber, row.value)
        .Number(Fields::kLeaseFieldNumber, row.lease.value);
  }
  return bytes;
}

std::string LeaseRecord(LeaseId lease, Duration time_to_live) {
  constexpr std::int64_t kSecond = Seconds(1).ns;
  leasepb::Lease record;
  record.set_id(static_cast<std::int64_t>(lease.value));
  record.set_ttl(time_to_live.ns / kSecond + (time_to_live.ns % kSecond > 0 ? 1 : 0));
  return record.SerializeAsString();
}

}  // namespace lockstep::server::etcd_files
