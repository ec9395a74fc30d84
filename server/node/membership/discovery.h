// Finds the peer addresses that a node's settings give for its cluster, directly or through DNS SRV records.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_DISCOVERY_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_DISCOVERY_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/transport.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

// Returns the addresses in `discover`, --initial-cluster or the SRV records of the peers. Only the last blocks or fails.
absl::StatusOr<std::vector<std::string>> DiscoverPeers(net::Transport& transport,
                                                       const Settings& settings, Duration timeout);

// Implements etcd's --discovery-srv: sets the initial cluster from DNS. Does nothing without that flag, or if the node
// has data, so that a member restarts without the records.
std::optional<StartFailure> DiscoverInitialCluster(Launcher& launcher, Settings* settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_DISCOVERY_H_
