// What etcd's --initial-cluster flags make of a node without data: a member of a new cluster, or one that was
// added to a running cluster and is known by its peer address.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_INITIAL_CLUSTER_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_INITIAL_CLUSTER_H_

#include <variant>

#include "core/raft/membership.h"
#include "core/types.h"
#include "server/node/base/settings.h"
#include "server/node/base/start_failure.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

struct InitialIdentity {
  ClusterId cluster;
  NodeId node;
  raft::Membership beginning;  // what its files begin with
};

// In a new cluster. Members that are started with equal lists and tokens come to be one cluster: they are
// numbered in the order of their peer addresses. A failure says what is wrong with the flags.
// REQUIRES: settings.etcd is set, and Check(settings) is OK.
std::variant<InitialIdentity, StartFailure> IdentityInNewCluster(const Settings& settings);

// In a new cluster or in a running one, as the settings say. Blocks until a member of a running one responds, and
// returns monostate a few seconds after a stop was requested. REQUIRES: as above.
std::variant<std::monostate, InitialIdentity, StartFailure> FindInitialIdentity(
    Launcher& launcher, const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_INITIAL_CLUSTER_H_
