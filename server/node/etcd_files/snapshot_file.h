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

// Checks the hash, reads every record, and returns the file's size. The errors are those of bolt::Reader, and of
// `check_canceled`.
absl::StatusOr<std::uint64_t> VerifySnapshot(FileSystem& files, const std::filesystem::path& path,
                                             const std::function<absl::Status()>& check_canceled);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_SNAPSHOT_FILE_H_
