// Sends a node's JoinCluster request to the leader.
//
// The request always uses the peer TLS settings, so a member's certificate is both necessary and
// sufficient to join. A client port serves only to find the leader's peer address.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_JOIN_CLIENT_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_JOIN_CLIENT_H_

#include <variant>
#include <vector>

#include "core/raft/membership.h"
#include "net/proto/cluster.pb.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

// Tries the members in `settings` and in `known` until the cluster accepts or permanently refuses the
// request, or until a stop is requested (monostate). With --auto-join and after corruption, the node replaces the
// stopped member that is listed at its own address, if any.
std::variant<std::monostate, v1::JoinClusterResponse, StartFailure> RequestJoin(
    Launcher& launcher, const Settings& settings, const std::vector<raft::Member>& known,
    const v1::JoinClusterRequest& request);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_JOIN_CLIENT_H_
