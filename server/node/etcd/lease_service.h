// etcd's Lease service.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LEASE_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LEASE_SERVICE_H_

#include <cstdint>

#include "server/node/etcd/call.h"
#include "server/node/rpc/built_memory.h"

namespace lockstep::server::etcd {

// Used only on the thread of one event loop.
class LeaseService {
 public:
  // `node` and `batcher` must outlive the service. `run` is not used before the first call.
  LeaseService(const ServiceContext* node, Batcher* batcher, RunOnPort run);

  RpcTable Rpcs();

 private:
  class KeepAlive;

  const ServiceContext& node_;
  Batcher& batcher_;
  RunOnPort run_;
  MemoryMeter renewals_;                     // in flight
  rpc::BuiltMemory::Pool unread_responses_;  // of keep-alives
  OpenStreams<KeepAlive> streams_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LEASE_SERVICE_H_
