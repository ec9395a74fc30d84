// What the buckets of etcd's database hold. Numbers in their keys and values are big-endian, so that their
// order is that of the bytes.
//
//   key     each change, by revision and place: the KeyValue that a put has made, or the key that a delete has
//           removed. Changes that were compacted are gone.
//   lease   leases, by id
//   meta    consistent_index, term: of the last entry that is applied here. scheduledCompactRev: from which
//           revision on history is to be kept; finishedCompactRev: the same, once the rest is gone
//   auth, authRoles, authUsers
//           authEnabled: one byte, 1 if users must log in; authRevision; roles and users by name
//   alarm, cluster, members, members_removed
//           of the cluster that the file comes from: without a meaning for another one

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_RECORDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_RECORDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/kv/format/tables.h"
#include "core/types.h"

namespace lockstep::server::etcd_files {

inline constexpr char kAlarmBucket[] = "alarm";
inline constexpr char kAuthBucket[] = "auth";
inline constexpr char kRoleBucket[] = "authRoles";
inline constexpr char kUserBucket[] = "authUsers";
inline constexpr char kClusterBucket[] = "cluster";
inline constexpr char kKeyBucket[] = "key";
inline constexpr char kLeaseBucket[] = "lease";
inline constexpr char kMembersBucket[] = "members";
inline constexpr char kRemovedBucket[] = "members_removed";
inline constexpr char kMetaBucket[] = "meta";

inline constexpr char kConsistentIndex[] = "consistent_index";
inline constexpr char kFinishedCompaction[] = "finishedCompactRev";
inline constexpr char kScheduledCompaction[] = "scheduledCompactRev";
inline constexpr char kStorageVersion[] = "storageVersion";
inline constexpr char kTerm[] = "term";
inline constexpr char kAuthEnabled[] = "authEnabled";
inline constexpr char kAuthRevision[] = "authRevision";

std::string BigEndian(std::uint64_t number);
// Nullopt unless these are eight bytes.
std::optional<std::uint64_t> ReadBigEndian(std::string_view bytes);

// Which change of which revision. etcd counts them without an end.
struct ChangeKey {
  std::uint64_t revision = 0;
  std::uint64_t sub = 0;
  bool is_delete = false;

  friend bool operator==(const ChangeKey&, const ChangeKey&) = default;
};
std::string ToBytes(const ChangeKey& key);
std::optional<ChangeKey> ReadChangeKey(std::string_view bytes);

// The record of a change.
std::string ValueOf(const kv::KeyRowView& row);

// Of a lease with so much time to live, in whole seconds.
std::string LeaseRecord(LeaseId lease, Duration time_to_live);

}  // namespace lockstep::server::etcd_files

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_RECORDS_H_
