// The records in the buckets of etcd's database. Numbers are big-endian, so that they sort bytewise.
//
//   key     each uncompacted change, by revision and sub-revision: the KeyValue of a put, or the key of a delete
//   lease   leases, by ID
//   meta    consistent_index, term: the last applied entry
//           scheduledCompactRev, finishedCompactRev: the last requested and the last completed compaction
//   auth, authRoles, authUsers
//           authEnabled: one byte, 1 if users must log in; authRevision; roles and users by name
//   alarm, cluster, members, members_removed
//           describe the source cluster, and are meaningless for any other

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_RECORDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_RECORDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/auth/auth_rows.h"
#include "core/kv/format/tables.h"
#include "core/types.h"
#include "net/proto/etcd/auth.pb.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/bolt_writer.h"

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
// Returns nullopt unless there are exactly eight bytes.
std::optional<std::uint64_t> ReadBigEndian(std::string_view bytes);

// The key of a record in the bucket `key`. etcd does not limit the number of changes in a revision.
struct ChangeKey {
  std::uint64_t revision = 0;
  std::uint64_t sub = 0;
  bool is_delete = false;

  friend bool operator==(const ChangeKey&, const ChangeKey&) = default;
};
std::string ToBytes(const ChangeKey& key);
std::optional<ChangeKey> ReadChangeKey(std::string_view bytes);

// Encodes a change as a serialized mvccpb::KeyValue.
std::string ValueOf(const kv::KeyRowView& row);

// Encodes a lease, with its TTL rounded up to whole seconds.
std::string LeaseRecord(const kv::GrantLease& terms);

void Encode(const kv::Permission& permission, authpb::Permission* out);

// Writes the three auth buckets. Tokens and alarms are not exported.
absl::Status WriteAuth(kv::AuthRows rows, bolt::Writer& writer);

// Returns no rows if the database has never had a user or role. A DataLoss error names `file` and the corrupt record.
absl::StatusOr<kv::AuthRows> ReadAuth(const bolt::Reader& reader, const std::string& file);

}  // namespace lockstep::server::etcd_files

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_RECORDS_H_
