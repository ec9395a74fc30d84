// Streams the data of a running node as an etcd database, for Maintenance.Snapshot and for scheduled backups.
//
// The data comes from a read transaction on state.db, so it needs no copy on disk. But the transaction pins SQLite's
// write-ahead log, which grows with every concurrent write. The snapshot is aborted before that fills the disk.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/etcd_files/export.h"
#include "server/node/runtime/service_context.h"
#include "storage/snapshot/state_reader.h"

namespace lockstep::server {

class NodeSnapshot {
 public:
  // Opens a snapshot of all applied entries. An error from `check_canceled` aborts this or any later call. Returns
  // Unavailable if the node is stopping or writing those entries to state.db timed out. `node` must outlive the
  // snapshot.
  static absl::StatusOr<NodeSnapshot> Open(const ServiceContext& node,
                                           std::function<absl::Status()> check_canceled);

  // Streams the database to `sink`, and returns its revision and hash. Also returns the errors of Check().
  absl::StatusOr<Exported> Write(const ExportSink& sink);

  // Returns ResourceExhausted if the write-ahead log threatens to fill the disk. A sink must call this while it waits.
  absl::Status Check() const;

 private:
  NodeSnapshot(const ServiceContext& node, std::function<absl::Status()> check_canceled,
               std::unique_ptr<storage::StateReader> state);

  const ServiceContext& node_;
  std::function<absl::Status()> check_canceled_;
  std::unique_ptr<storage::StateReader> state_;
  std::uint64_t initial_wal_bytes_;
  std::uint64_t initial_value_file_bytes_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_NODE_SNAPSHOT_H_
