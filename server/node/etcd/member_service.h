// etcd's Cluster service: who belongs to the cluster, and changes of that. They are those that there are
// (core/raft/membership_change.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_

#include "server/node/etcd/member_changes.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the service's methods. `changes` must outlive them.
void AddMember(MemberChanges* changes, rpc::Methods* methods);

// Adds those that change members. `for_members`: they are for other members, which have passed a request
// on, and pass nothing on themselves.
void AddMemberChanges(MemberChanges* changes, bool for_members, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
