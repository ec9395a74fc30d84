// A snapshot file: an etcd database followed by its SHA-256.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_SNAPSHOT_FILE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_SNAPSHOT_FILE_H_

#include <cstdint>
#include <filesystem>
#include <functional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

// In both functions, an error of `check_canceled` ends the reading, and is returned.

// Makes a snapshot of the database at `path`, which `file` has open for writing. Does not sync it.
absl::Status AppendSnapshotHash(FileSystem& files, const std::filesystem::path& path, File& file,
                                const std::function<absl::Status()>& check_canceled);

struct VerifiedSnapshot {
  std::uint64_t bytes = 0;
  std::uint64_t records_checksum = 0;  // as bolt::Writer computes it
};

// Checks the hash, and reads every record. The errors are those of bolt::Reader.
absl::StatusOr<VerifiedSnapshot> VerifySnapshot(
    FileSystem& files, const std::filesystem::path& path,
    const std::function<absl::Status()>& check_canceled);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_SNAPSHOT_FILE_H_
