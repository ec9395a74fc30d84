// etcd's HashKV: a hash of all keys at a revision, for comparing members. It is equal on all members that can read the
// revision, regardless of compaction. Hash does the same for the current revision.
//
// Keys are read in pages, so that the replica can do other work in between. The call fails if its revision is compacted
// meanwhile.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KEY_HASH_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KEY_HASH_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds both methods. `calls` must outlive them.
void AddKeyHash(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KEY_HASH_H_
