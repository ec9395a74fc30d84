// etcd's --force-new-cluster: a recovery at the start, which never doubles a cluster that it can find.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_FORCE_NEW_CLUSTER_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_FORCE_NEW_CLUSTER_H_

#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

bool ForcesNewCluster(const Settings& settings);

// Returns null if there is nothing to do. A flag that is left in place does nothing: it would cost a copy and a revision
// bump at each start, and later split this member off those that were added.
//
// The node opens its ports before it queries the other members, so of two that have the flag, at least one finds the
// other. The caller keeps the returned ports until it starts the node.
absl::StatusOr<std::unique_ptr<BootstrapPorts>> ForceNewCluster(Launcher& launcher,
                                                                const Settings& settings);

// Must run before the node starts, after which members can be added.
absl::Status RecordForcing(FileSystem& files, const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_FORCE_NEW_CLUSTER_H_
