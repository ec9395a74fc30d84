// etcd's Maintenance.Snapshot: streams all data as a file that etcd's tools and lockstepctl can read
// (server/node/etcd_files/export.h).
//
// Each call has a task, which writes the applied state to state.db and streams it as fast as the client reads
// (server/node/backup/node_snapshot.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_SNAPSHOT_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_SNAPSHOT_SERVICE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "server/node/etcd/call.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server::etcd {

// Used only on the thread of one event loop.
class SnapshotService {
 public:
  // `running` counts the snapshots of all loops. It and `context` must outlive the service. `run` is used from the
  // first call until Stop() returns.
  SnapshotService(const ServiceContext* context, std::atomic<std::size_t>* running, RunOnPort run);
  ~SnapshotService();

  RpcTable Rpcs();

  // Cancels all tasks and waits for them, which is brief. REQUIRES: the port's thread has exited.
  void Stop();

 private:
  class SnapshotTask;
  class Stream;

  // Starts a task. Returns null if too many snapshots are in progress.
  std::shared_ptr<SnapshotTask> Begin(std::uint64_t stream, kv::Credentials credentials,
                                      bool allows_stale);

  const ServiceContext& context_;
  std::atomic<std::size_t>& running_;
  const RunOnPort run_;
  OpenStreams<Stream> streams_;
  std::vector<std::shared_ptr<SnapshotTask>> tasks_;  // a task may outlive its call
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_SNAPSHOT_SERVICE_H_
