// Repair of a node with corrupt files: it rejoins its cluster under a new ID, replacing the member that it was, and
// then moves them aside. It needs no operator, and reuses nothing from the old files.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_REPAIR_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_REPAIR_H_

#include <cstddef>
#include <optional>
#include <string>

#include "server/node/base/event_log.h"
#include "server/node/base/host.h"
#include "server/node/base/settings.h"
#include "server/node/base/start_failure.h"

namespace lockstep::server {

// The most directories of corrupt files in a data directory. Beyond that an operator has to check the disk, and to
// decide what may be deleted.
inline constexpr std::size_t kCorruptDirectoriesMax = 3;

// Records that node `settings.node_id`, whose files were found to have `damage`, is to be rebuilt. Join() then does
// that, now or after a crash. Writes nothing if the files are intact when they are read again. Fails if the node is
// the only voter, or with too many directories of corrupt files, or too little free space.
std::optional<StartFailure> BeginRepair(const Host& host, const Settings& settings,
                                        const std::string& damage, EventLog* log);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_REPAIR_H_
