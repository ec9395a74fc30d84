// etcd's Defragment call, which erases compacted values from this member's disk.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_DEFRAGMENT_H_
#define LOCKSTEP_SERVER_NODE_ETCD_DEFRAGMENT_H_

#include "absl/status/status.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server::etcd {

// Waits until this member has applied all acknowledged compactions, removed their versions and stored a checkpoint, and
// then defragments. A member that cannot catch up defragments anyway, since it may lack space, and reports the error
// afterwards. As in etcd, the call needs no leader; without one, it covers the compactions that the member has applied.
absl::Status ServeDefragment(CallPtr& call);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_DEFRAGMENT_H_
