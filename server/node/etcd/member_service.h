// etcd's Cluster service: lists members, and maps etcd's membership changes to core/raft/membership_change.h.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_

#include "server/node/etcd/member_changes.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the service's methods. `changes` must outlive them.
void AddMember(MemberChanges* changes, rpc::Methods* methods);

// Adds only the methods that change the membership. With `for_peers`, they serve requests that other members have
// forwarded, and do not forward them again.
void AddMemberChanges(MemberChanges* changes, bool for_peers, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
