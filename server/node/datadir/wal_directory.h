// Implements wal-dir: the Raft log's entries are in a directory of their own, usually on another disk, and
// log.db-entries in the data directory is a link: a small file that holds their path. A start moves the log to where
// the setting says.
//
// INVARIANTS
//   (1) A move writes a complete copy, and takes effect with the rename that replaces log.db-entries.
//   (2) Files are created in a wal-dir, and removed from it, only by a start that has it as its setting and holds its
//       lock. So a copy of a data directory can be recovered without harm to the original.
//   (3) Each start gives the file a new name. So the link never leads to a copy of the file from before the last
//       start, and a copy of the link never to entries that were written later.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_WAL_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_WAL_DIRECTORY_H_

#include <filesystem>
#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"
#include "storage/log/log_store.h"
#include "storage/node_store.h"

namespace lockstep::server {

// Creates and locks `wal_dir`. If the log is there, durably renames it and updates the link. If the link's target is
// missing but `wal_dir` has a file of that name, the directory was moved, and that file is the log.
absl::StatusOr<std::unique_ptr<DirectoryLock>> OpenWalDirectory(
    const Host& host, const std::filesystem::path& data_dir, const std::filesystem::path& wal_dir);

// Moves the log back into `data_dir` unless it is there or in `wal_dir`, which may be empty, and returns the result of
// `lock`. The old file is not removed.
absl::StatusOr<storage::NodeFiles> LockAndMoveLogBack(
    FileSystem& files, const std::filesystem::path& data_dir, const std::filesystem::path& wal_dir,
    absl::FunctionRef<absl::StatusOr<storage::NodeFiles>()> lock);

// Moves the log's entries into `wal_dir`.
// REQUIRES: OpenWalDirectory() has succeeded; `log` is in `data_dir`, and ready for its first Save().
absl::Status MoveLogOut(const Host& host, const std::filesystem::path& data_dir,
                        const std::filesystem::path& wal_dir, storage::LogStore* log);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_WAL_DIRECTORY_H_
