// etcd's Maintenance.Snapshot: all data as a file that etcd's tools, and lockstepctl, take
// (server/node/etcd_files/export.h).
//
// Each call has a thread. It has the data stored as it is when the call comes, and streams it as fast as
// the client reads (server/node/backup/node_snapshot.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_SNAPSHOT_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_SNAPSHOT_SERVICE_H_

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "server/node/etcd/streams.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server::etcd {

// Belongs to the thread of the port that has its methods.
class SnapshotService {
 public:
  // `context` must outlive the service; `run` is called from when its methods are until Stop() returns.
  SnapshotService(const ServiceContext* context, RunOnPort run);
  ~SnapshotService();

  void AddTo(rpc::Methods* methods);

  // Ends the threads of all calls, within a moment. REQUIRES: the port's thread has ended.
  void Stop();

 private:
  class SnapshotTask;
  class Stream;

  // Null if there are as many as there may be.
  std::shared_ptr<SnapshotTask> Begin(std::uint64_t stream, kv::Credentials credentials);

  const ServiceContext& context_;
  const RunOnPort run_;
  OpenStreams<Stream> streams_;
  std::uint64_t last_stream_ = 0;
  std::vector<std::shared_ptr<SnapshotTask>>
      tasks_;  // their threads may have more to do than their calls
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_SNAPSHOT_SERVICE_H_
