// Which member a node is that was started with etcd's flags and has no data yet: one of those that a new
// cluster begins with, or one that was added to a running cluster and is known by its peer address.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_PLACE_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_PLACE_H_

#include <functional>
#include <variant>

#include "core/raft/membership.h"
#include "core/types.h"
#include "server/node/base/settings.h"
#include "server/node/base/start_failure.h"
#include "server/node/base/event_log.h"

namespace lockstep::server {

struct Place {
  ClusterId cluster;
  NodeId node;
  raft::Membership beginning;  // what its files begin with
};

// In a new cluster. Members that are started with equal lists and tokens come to be one cluster: they are
// numbered in the order of their peer addresses. A failure says what is wrong with the flags.
// REQUIRES: settings.etcd is set, and Check(settings) is OK.
std::variant<Place, StartFailure> PlaceInNewCluster(const Settings& settings);

// As the settings say: in a new cluster, or in a running one, whose members are then asked for as long as
// it takes, or until `give_up()`; a few seconds after that is true, nothing (monostate) is returned.
// REQUIRES: as above.
std::variant<std::monostate, Place, StartFailure> FindPlace(const Settings& settings, EventLog* log,
                                                            const std::function<bool()>& give_up);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_PLACE_H_
