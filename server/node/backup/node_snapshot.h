// Streams the data of a running node as an etcd database, for Maintenance.Snapshot and for scheduled backups.
//
// It is read from a view of state.db, so it needs no copy on the node's disk. But the view pins SQLite's write-ahead
// log, which grows by all that is written meanwhile. The snapshot is given up before that fills the disk.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/etcd_files/export.h"
#include "server/node/runtime/service_context.h"
#include "storage/snapshot/state_reader.h"

namespace lockstep::server {

class NodeSnapshot {
 public:
  // Of all that the node has applied. An error of `check_canceled` ends this or any later call, and is returned.
  // Unavailable if the node is stopping, or its checkpoint timed out. `node` must outlive the snapshot.
  static absl::StatusOr<NodeSnapshot> Open(const ServiceContext& node,
                                           std::function<absl::Status()> check_canceled);

  // Also returns the errors of Check().
  absl::StatusOr<Exported> Write(const ExportSink& sink);

  // ResourceExhausted if the disk cannot afford the view any longer. A sink must call this while it waits.
  absl::Status Check() const;

 private:
  NodeSnapshot(const ServiceContext& node, std::function<absl::Status()> check_canceled,
               std::unique_ptr<storage::StateReader> state);

  const ServiceContext& node_;
  std::function<absl::Status()> check_canceled_;
  std::unique_ptr<storage::StateReader> state_;
  std::uint64_t initial_wal_bytes_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_
