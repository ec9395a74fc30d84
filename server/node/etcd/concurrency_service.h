// etcd's Lock and Election services. Both are wait queues, as in etcd's concurrency package. Each waiter owns a key
// NAME/LEASE, with the lease ID in hexadecimal. The oldest key holds the lock, or leads and has the proclaimed value.
// Clients that create such keys themselves share the same queues.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_CONCURRENCY_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_CONCURRENCY_SERVICE_H_

#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// Returns the methods of both services. `calls` must outlive them.
RpcTable ConcurrencyRpcs(MultiStepCalls* calls);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_CONCURRENCY_SERVICE_H_
