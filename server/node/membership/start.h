// Starts a node: as the member that its data directory names, or after a join, a bootstrap or a repair.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_

#include <cstddef>
#include <optional>
#include <string>
#include <variant>

#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

// Blocks until Launcher::StartNode() has succeeded, and returns the node's ID. `settings` become those of that
// member. Returns monostate if a stop was requested before the node had joined.
// REQUIRES: Check(*settings) is OK.
std::variant<std::monostate, NodeId, StartFailure> StartMember(Launcher& launcher,
                                                               Settings* settings);

// Repair of a node with corrupt files: it rejoins its cluster under a new ID, replacing the member that it was, and
// then moves them aside. It needs no operator, and reuses nothing from the old files.

// The maximum number of directories of corrupt files. Beyond that an operator has to check the disk, and to
// decide what may be deleted.
inline constexpr std::size_t kCorruptDirectoriesMax = 3;

// Records that node `settings.node_id` must be rebuilt because of `corruption`. Join() then rebuilds it, now or after a
// crash. Writes nothing if a second read finds the files intact. Fails if the node is the only voter, if there are too
// many directories of corrupt files, or if there is too little free space.
std::optional<StartFailure> BeginRepair(const Host& host, const Settings& settings,
                                        const std::string& corruption, EventLog* log);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_
