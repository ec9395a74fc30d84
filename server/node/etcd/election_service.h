// etcd's Election service: elections that are queues of keys (server/node/etcd/key_queue.h). Whose turn it is
// leads, and the value of its key is what it proclaims.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_ELECTION_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_ELECTION_SERVICE_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the service's methods. `calls` must outlive them.
void AddElection(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_ELECTION_SERVICE_H_
