// Derives the identity of a node without data from etcd's --initial-cluster flags. The node is either a member of a new
// cluster, or was added to a running cluster, which knows it by its peer address.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_INITIAL_CLUSTER_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_INITIAL_CLUSTER_H_

#include <variant>

#include "core/raft/membership.h"
#include "core/types.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

struct InitialIdentity {
  ClusterId cluster;
  NodeId node;
  raft::Membership initial_membership;
};

// Returns the node's identity in a new cluster, or what is wrong with the flags. Members with equal lists and tokens
// get the same cluster ID, and node IDs in the order of their peer addresses.
// REQUIRES: settings.etcd is set, and Check(settings) is OK.
std::variant<InitialIdentity, StartFailure> IdentityInNewCluster(const Settings& settings);

// Returns the node's identity in a new or a running cluster, depending on the settings. For a running one, blocks until
// a member responds, or returns monostate a few seconds after a stop was requested. REQUIRES: as above.
std::variant<std::monostate, InitialIdentity, StartFailure> FindInitialIdentity(
    Launcher& launcher, const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_INITIAL_CLUSTER_H_
