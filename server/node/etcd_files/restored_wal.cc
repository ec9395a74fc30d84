#include "server/node/etcd_files/restored_wal.h"

#include <google/protobuf/struct.pb.h>
#include <google/protobuf/unknown_field_set.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "server/node/etcd_files/checksums.h"
#include "storage/file/little_endian.h"
#include "storage/status.h"

namespace lockstep::server::etcd_files {
namespace {

namespace fs = std::filesystem;
namespace protobuf = google::protobuf;

constexpr char kFirstSegment[] = "0000000000000000-0000000000000000.wal";
// A restore writes about 100 bytes for each member. The rest of the segment is preallocated.
constexpr std::size_t kPrefixBytes = 1 << 20;

enum class RecordType : std::uint8_t { kMetadata = 1, kEntry, kHardState, kSeed, kSnapshot };

// Field numbers of etcd's messages.
constexpr int kRecordType = 1;
constexpr int kRecordChecksum = 2;
constexpr int kRecordData = 3;
constexpr int kMetadataMember = 1;
constexpr int kMetadataCluster = 2;
constexpr int kEntryData = 4;
constexpr int kChangeMember = 3;
constexpr int kChangeJson = 4;

// A protobuf message, by field number.
struct WireMessage {
  std::map<int, std::uint64_t> numbers;
  std::map<int, std::string> strings;
};

// Malformed input gives a message without fields.
WireMessage ParseWire(std::string_view bytes) {
  WireMessage message;
  protobuf::UnknownFieldSet fields;
  if (!fields.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return message;
  }
  for (int i = 0; i < fields.field_count(); ++i) {
    const protobuf::UnknownField& field = fields.field(i);
    if (field.type() == protobuf::UnknownField::TYPE_VARINT) {
      message.numbers[field.number()] = field.varint();
    } else if (field.type() == protobuf::UnknownField::TYPE_LENGTH_DELIMITED) {
      message.strings[field.number()] = field.length_delimited();
    }
  }
  return message;
}

class RecordReader {
 public:
  explicit RecordReader(std::string_view bytes) : rest_(bytes) {}

  // Consumes the next record and returns its payload, if it is intact and of this type.
  std::optional<WireMessage> Take(RecordType type) {
    constexpr std::size_t kFrameHeaderBytes = 8;
    if (rest_.size() < kFrameHeaderBytes) {
      return std::nullopt;
    }
    const char* from = rest_.data();
    const std::uint64_t header = storage::TakeNumber<kFrameHeaderBytes>(&from);
    const std::uint64_t length = header << 8 >> 8;
    const std::uint64_t frame_bytes = kFrameHeaderBytes + length + (header >> 56 & 7);
    if (frame_bytes > rest_.size()) {
      return std::nullopt;
    }
    WireMessage record = ParseWire(rest_.substr(kFrameHeaderBytes, length));
    Crc32c checksum = checksum_;
    checksum.Add(record.strings[kRecordData]);
    if (record.numbers[kRecordType] != static_cast<std::uint64_t>(type) ||
        record.numbers[kRecordChecksum] != checksum.value()) {
      return std::nullopt;
    }
    checksum_ = checksum;
    rest_.remove_prefix(frame_bytes);
    return ParseWire(record.strings[kRecordData]);
  }

  bool AtEnd() const { return rest_.find_first_not_of('\0') == std::string_view::npos; }

 private:
  std::string_view rest_;
  Crc32c checksum_;  // of all payloads so far
};

std::optional<RestoredCluster::Member> MemberAddedBy(WireMessage entry, std::uint64_t local_id) {
  WireMessage change = ParseWire(entry.strings[kEntryData]);
  protobuf::Struct json;
  if (!protobuf::util::JsonStringToMessage(change.strings[kChangeJson], &json).ok()) {
    return std::nullopt;
  }
  auto& fields = *json.mutable_fields();
  RestoredCluster::Member member{.name = fields["name"].string_value(),
                                 .peer_urls = {},
                                 .is_local = change.numbers[kChangeMember] == local_id};
  for (const protobuf::Value& url : fields["peerURLs"].list_value().values()) {
    member.peer_urls.push_back(url.string_value());
  }
  return member;
}

std::optional<RestoredCluster> ParseWal(std::string_view bytes) {
  RecordReader records(bytes);
  if (!records.Take(RecordType::kSeed)) {
    return std::nullopt;
  }
  std::optional<WireMessage> metadata = records.Take(RecordType::kMetadata);
  if (!metadata || !records.Take(RecordType::kSnapshot)) {
    return std::nullopt;
  }
  RestoredCluster cluster{.id = metadata->numbers[kMetadataCluster], .members = {}};
  while (std::optional<WireMessage> entry = records.Take(RecordType::kEntry)) {
    auto member = MemberAddedBy(*std::move(entry), metadata->numbers[kMetadataMember]);
    if (!member) {
      return std::nullopt;
    }
    cluster.members.push_back(*std::move(member));
  }
  const auto local = std::count_if(cluster.members.begin(), cluster.members.end(),
                                   [](const auto& member) { return member.is_local; });
  if (local != 1 || !records.Take(RecordType::kHardState) || !records.Take(RecordType::kSnapshot) ||
      !records.AtEnd()) {
    return std::nullopt;
  }
  return cluster;
}

absl::Status WalError(const fs::path& path, const std::string& cause) {
  return absl::FailedPreconditionError(absl::StrCat(path.string(), ": ", cause));
}

absl::StatusOr<std::string> ReadOnlySegment(FileSystem& files, const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.ListDirectory(directory));
  for (const std::string& name : names) {
    if (fs::path(name).extension() == ".wal" && name != kFirstSegment) {
      return WalError(directory, "etcd has run on it");
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> segment,
                            files.OpenForReading(directory / kFirstSegment));
  LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo info, segment->Stat());
  std::string bytes(std::min<std::uint64_t>(info.size, kPrefixBytes), '\0');
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t count, segment->Read(0, bytes.data(), bytes.size()));
  bytes.resize(count);
  return bytes;
}

}  // namespace

absl::StatusOr<RestoredCluster> ReadRestoredWal(FileSystem& files, const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadOnlySegment(files, directory));
  std::optional<RestoredCluster> cluster = ParseWal(bytes);
  if (!cluster) {
    return WalError(directory, "etcd has run on it, or it is incomplete or corrupt");
  }
  return *std::move(cluster);
}

}  // namespace lockstep::server::etcd_files
