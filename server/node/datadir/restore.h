// Makes a node's files from a database of etcd's: from a snapshot, or from the file member/snap/db of a
// directory that `etcdutl snapshot restore` has made.
//
// Keys keep their revisions, versions and leases, and all history that the file has stays. Leases get
// their whole time anew. A cluster of several members is restored on each of them, from equal files and with
// equal options but for `identity.node`: all then begin with the same state, and elect a leader as if they
// had been started together before. The cluster's origin is a hash of that state, so members that were restored
// from different data refuse each other.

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
#include "server/node/base/host.h"
#include "storage/identity.h"

namespace lockstep::server {

// Without a lease, the key of a lock would never be released.
inline constexpr Duration kRegrantedLeaseTtl = Seconds(60);

struct RestoreOptions {
  // Made if it is not there. It may hold other files, but none of a node.
  std::filesystem::path data_dir;
  storage::Identity identity;  // whose files they will be
  // The new cluster's members, as Settings::beginning() has them.
  raft::Membership members;
  // Whether the file must end with the SHA-256 of all before, as snapshots do. A file that was copied out of
  // a data directory has none.
  bool checks_hash = true;
  // The keys are restored as of this revision; 0: as of the last one. Users and leases have no history and are
  // as of the file, but a lease that has ended since is granted again for kRegrantedLeaseTtl if it had keys then.
  Revision revision;
  // The cluster begins so many revisions after the file's last one, so that no revision that clients may
  // have seen since the snapshot stands for something else.
  std::uint64_t bump_revision = 0;
  // No older revision than the one that the cluster begins with can be read, or watched from: who watched
  // before is told. REQUIRED by `bump_revision`.
  bool mark_compacted = false;
  // For root: what is created gets the owner and group of the directory that it is created in.
  bool inherits_owner = false;
  bool caller_holds_lock = false;  // of `data_dir`
  // Rows are stored in transactions of about this size.
  std::size_t batch_bytes = 32 << 20;
};

struct Restored {
  Revision revision;       // that the cluster begins with
  Revision compacted;      // the oldest that can be read; 0: all can
  std::uint64_t keys = 0;  // that are there
  std::uint64_t leases = 0;
  std::uint64_t regranted_leases = 0;  // of these, for RestoreOptions::revision
  std::string warning;                 // about data that exceeds a default limit; usually empty
};

// Checks the whole file before it writes anything. The files are durable when this returns success. On an
// error, or if the process ends before that, no node starts on what there is, and the same call begins anew.
// It needs about as much memory as a node with this data.
//   InvalidArgument     `options` contradict each other, or the history lacks their revision
//   NotFound            there is no such file
//   DataLoss            it is damaged or cut off: the text says where
//   FailedPrecondition  it is no database of etcd's, holds what a node cannot (users), or
//                       `data_dir` has files of a node
//   Unavailable         an etcd runs on the file, or another process changes `data_dir`
//   and those of storage/sqlite/sqlite.h
absl::StatusOr<Restored> RestoreFromEtcd(const Host& host, const std::filesystem::path& file,
                                         const RestoreOptions& options);

// Whether a call for this directory ended before its files were whole. No node may start there.
absl::StatusOr<bool> IsRestoreCutOff(FileSystem& files, const std::filesystem::path& directory);

// Removes what such a call has left. REQUIRES: the caller holds the directory's lock.
absl::Status DiscardUnfinishedRestore(FileSystem& files, const std::filesystem::path& directory);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_RESTORE_H_
