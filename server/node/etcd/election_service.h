// etcd's Election service. Candidates form a queue of keys (key_queue.h). The owner of the oldest key leads, and that
// key holds the proclaimed value.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_ELECTION_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_ELECTION_SERVICE_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the service's methods. `calls` must outlive them.
void AddElection(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_ELECTION_SERVICE_H_
