// etcd's KV service: reads, writes, transactions and compaction.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KV_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KV_SERVICE_H_

#include "server/node/etcd/call.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// Adds the service's methods. `batcher` and `calls` must outlive them.
void AddKv(Batcher* batcher, MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KV_SERVICE_H_
