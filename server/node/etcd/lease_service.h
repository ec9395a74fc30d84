// etcd's Lease service.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LEASE_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LEASE_SERVICE_H_

#include <cstdint>

#include "server/node/etcd/call.h"
#include "server/node/etcd/streams.h"

namespace lockstep::server::etcd {

// Belongs to the thread of the port that has its methods.
class LeaseService {
 public:
  // `desk` must outlive the service; `run` is called from when its methods are.
  LeaseService(Desk* desk, RunOnPort run) : desk_(*desk), run_(std::move(run)) {}

  void AddTo(rpc::Methods* methods);

 private:
  class KeepAlive;

  Desk& desk_;
  RunOnPort run_;
  OpenStreams<KeepAlive> streams_;
  std::uint64_t last_stream_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LEASE_SERVICE_H_
