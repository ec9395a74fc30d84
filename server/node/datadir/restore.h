// Creates a node's files from an etcd database: a snapshot, or the member/snap/db of `etcdutl snapshot restore`.
//
// Keys keep their revisions, versions and leases. Lease TTLs are reset. The history is compacted, and the first leader
// skips revisions before any client is served (core/kv/machine/revision_skip.h).
//
// To restore a cluster, run this on each member
// with the same file and options, except for `identity.node`. All members then start from the same state and
// elect a leader. The cluster's unique ID (its origin) is a hash of that state, so members that were restored from
// different data reject each other.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_RESTORE_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_RESTORE_H_

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/membership.h"
#include "core/types.h"
#include "server/node/base/file_system.h"
#include "storage/identity.h"

namespace lockstep::server {

// Without a lease, the key of a lock would never be released.
inline constexpr Duration kRegrantedLeaseTtl = Seconds(60);

struct RestoreOptions {
  // Created if missing. It may hold other files, but not those of a node.
  std::filesystem::path data_dir;
  storage::Identity identity;  // the cluster and node that will own the files
  // The new cluster's members; equal on all nodes.
  raft::Membership members;
  // Whether the file must end with a SHA-256, as a snapshot does. A file copied from a data directory has none.
  bool checks_hash = true;
  // The revision to restore the keys at; 0 means the latest. Users and leases have no history and are restored as in
  // the file, but a missing lease that had keys at that revision is granted again for kRegrantedLeaseTtl.
  Revision revision;
  // Unless 0, exactly so many revisions after the file's last one are skipped, and the first leader skips none.
  std::uint64_t bump_revision = 0;
  // Neither compacts nor skips, so revisions that clients have seen since the snapshot are reused.
  bool keeps_history = false;

  bool awaits_skip() const { return !keeps_history && bump_revision == 0; }

  // Gives new files the owner and group of their parent directory. Meant for a restore by root.
  bool inherits_owner = false;
  bool caller_holds_lock = false;  // of `data_dir`
  // The data is stored in transactions of about this size.
  std::size_t batch_bytes = 32 << 20;
};

struct Restored {
  Revision revision;   // of the files, before a leader skips any
  Revision compacted;  // the oldest readable revision; 0: nothing is compacted
  std::uint64_t keys = 0;
  std::uint64_t leases = 0;
  std::uint64_t regranted_leases = 0;  // included in `leases`; see RestoreOptions::revision
  std::string warning;                 // about data that exceeds a default limit; usually empty
};

// Verifies the whole file before writing anything. On success, the node's files are durable. After an error or a crash,
// no node starts on the partial result, and the call can be repeated. It needs about as much memory as a node with this
// data. Errors:
//   InvalidArgument     `options` are inconsistent, or the history lacks their revision
//   NotFound            there is no such file
//   DataLoss            the file is corrupt or truncated; the message says where
//   FailedPrecondition  the file is not an etcd database or lacks its hash, or `data_dir` has a node's files
//   Unavailable         etcd is running on the file, or another process has locked `data_dir`
//   others              SQLite or the disk has failed
absl::StatusOr<Restored> RestoreFromEtcd(const Host& host, const std::filesystem::path& file,
                                         const RestoreOptions& options);

// Whether a restore into `directory` was interrupted. If so, no node may start there.
absl::StatusOr<bool> IsRestoreInterrupted(FileSystem& files,
                                          const std::filesystem::path& directory);

// Removes the files of an interrupted restore. REQUIRES: the caller holds the directory's lock.
absl::Status DiscardUnfinishedRestore(FileSystem& files, const std::filesystem::path& directory);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_RESTORE_H_
