#include "server/node/etcd_files/changes.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/lease.pb.h"
#include "storage/status.h"

namespace lockstep::server::etcd_files {

absl::Status Corruption(const std::string& file, std::string_view what) {
  return absl::DataLossError(absl::StrCat(file, ": corrupt: ", std::string(what)));
}

absl::StatusOr<Meta> ReadMeta(const bolt::Reader& reader, const std::string& file) {
  Meta meta;
  std::uint64_t scheduled = 0;
  std::uint64_t finished = 0;
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(kMetaBucket, [&](std::string_view key, std::string_view value) {
        const bool is_scheduled = key == kScheduledCompaction;
        if (is_scheduled || key == kFinishedCompaction) {
          const std::optional<ChangeKey> id = ReadChangeKey(value);
          if (!id || id->revision > kv::kRevisionMax) {
            return Corruption(file, "the compacted revision cannot be decoded");
          }
          (is_scheduled ? scheduled : finished) = id->revision;
        } else if (key == kConsistentIndex) {
          const std::optional<std::uint64_t> index = ReadBigEndian(value);
          if (!index || *index > kv::kRowNumberMax / 2) {
            return Corruption(file, "the consistent index cannot be decoded");
          }
          meta.index = *index;
        }
        return absl::OkStatus();
      }));
  meta.compacted = {std::max(scheduled, finished)};
  meta.is_swept = scheduled <= finished;
  return meta;
}

absl::StatusOr<std::map<std::uint64_t, kv::GrantLease>> ReadLeases(const bolt::Reader& reader,
                                                                   const std::string& file) {
  constexpr std::int64_t kSecondsMax = 9'000'000'000;  // etcd's limit; fits in nanoseconds
  std::map<std::uint64_t, kv::GrantLease> leases;
  LOCKSTEP_RETURN_IF_ERROR(reader.Walk(kLeaseBucket, [&](std::string_view key,
                                                         std::string_view value) {
    const std::optional<std::uint64_t> id = ReadBigEndian(key);
    leasepb::Lease lease;
    if (!id || *id == 0 || !lease.ParseFromArray(value.data(), static_cast<int>(value.size())) ||
        static_cast<std::uint64_t>(lease.id()) != *id) {
      return Corruption(file, "a lease cannot be decoded");
    }
    leases[*id] = {
        {*id}, Seconds(std::clamp<std::int64_t>(lease.ttl(), 1, kSecondsMax)), lease.owner()};
    return absl::OkStatus();
  }));
  return leases;
}

absl::Status WalkChanges(const bolt::Reader& reader, const std::string& file,
                         const VisitChange& visit) {
  mvccpb::KeyValue key_value;
  return reader.Walk(kKeyBucket, [&](std::string_view key, std::string_view value) {
    const std::optional<ChangeKey> id = ReadChangeKey(key);
    if (!id || !key_value.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
      return Corruption(file, "a key version cannot be decoded");
    }
    if (id->revision == 0 || id->revision > kv::kRevisionMax) {
      return Corruption(file, absl::StrCat("invalid revision ", id->revision));
    }
    return visit(*id, key_value);
  });
}

kv::KeyRowView RowOf(const ChangeKey& id, const mvccpb::KeyValue& key_value) {
  kv::KeyRowView row{.id = {{id.revision}, static_cast<std::uint32_t>(id.sub)},
                     .key = key_value.key(),
                     .create_revision = {}};
  if (!id.is_delete) {
    row.create_revision = {static_cast<std::uint64_t>(key_value.create_revision())};
    row.version = static_cast<std::uint64_t>(key_value.version());
    row.value = key_value.value();
    row.lease = {static_cast<std::uint64_t>(key_value.lease())};
  }
  return row;
}

}  // namespace lockstep::server::etcd_files
