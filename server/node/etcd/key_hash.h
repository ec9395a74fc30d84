// etcd's HashKV: a hash of all keys as they were at a revision, by which members are compared. It is the
// same on each member that can read the revision, whatever was compacted. etcd's Hash is that of the current revision.
//
// The keys are read little by little, so that the replica does all else in between. A hash is refused if its
// revision is compacted meanwhile.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KEY_HASH_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KEY_HASH_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds both methods. `calls` must outlive them.
void AddKeyHash(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KEY_HASH_H_
