// etcd's KV service: reads, writes, transactions and compaction.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KV_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KV_SERVICE_H_

#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// Returns the service's methods, and lockstep.v1.Kv/Execute: a transaction with a sequence number, for safe retries.
// `calls` must outlive them.
RpcTable KvRpcs(MultiStepCalls* calls);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KV_SERVICE_H_
