// etcd's Lock service: locks that are queues of keys (server/node/etcd/key_queue.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LOCK_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LOCK_SERVICE_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the service's methods. `calls` must outlive them.
void AddLock(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LOCK_SERVICE_H_
