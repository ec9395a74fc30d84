// Writes the data of a running node as an etcd database, for Maintenance.Snapshot and for scheduled backups.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_

#include <filesystem>
#include <functional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"
#include "server/node/etcd_files/export.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Writes all that the node has applied to the empty `file`, and syncs it. `directory` is that of the file. An
// error of `check_canceled` ends the work, and is returned.
//   Unavailable        the node is stopping, or its checkpoint timed out
//   ResourceExhausted  the disk is full, or the node's would have less than twice its reserve
absl::StatusOr<Exported> WriteNodeSnapshot(const ServiceContext& node, File& file,
                                           const std::filesystem::path& directory,
                                           const std::function<absl::Status()>& check_canceled);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_
