// Starts a node: as the member that its data directory names, or after a join, a bootstrap or a repair (a rejoin under
// a new ID after corruption).

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_

#include <variant>

#include "core/types.h"
#include "server/node/base/settings.h"
#include "server/node/base/start_failure.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

// Blocks until Launcher::StartNode() has succeeded, and returns the node's ID. `settings` become those of that
// member. Returns monostate if a stop was requested before the node had joined.
// REQUIRES: Check(*settings) is OK.
std::variant<std::monostate, NodeId, StartFailure> StartMember(Launcher& launcher,
                                                               Settings* settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_
