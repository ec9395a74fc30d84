// etcd's Cluster service: lists members, and maps etcd's membership changes to core/raft/membership_change.h.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_

#include "server/node/etcd/member_changes.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server::etcd {

// Returns the service's methods. With `for_peers`, returns only those that change the membership: they serve requests
// that other members have forwarded, and do not forward them again. `changes` must outlive the methods.
RpcTable MemberRpcs(MemberChanges* changes, bool for_peers);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
