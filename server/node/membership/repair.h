// What a node does about damaged files of its own: it puts them aside and joins its cluster anew,
// as somebody who has everything to learn and has promised nothing, in the place of the member that
// it was. Nobody has to be asked, and nothing is guessed from what is left.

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

// So many folders of damaged files may lie in a data folder. A disk that damages more is to be
// looked at by somebody, who also decides what of it may be deleted.
inline constexpr std::size_t kDamagedFoldersMax = 3;

// Decides that the node `settings.node_id`, whose files were found to have `damage`, is made anew,
// and writes that into its folder (server/node/membership/join.h): Join() then does it, now or after a
// crash. If its files are whole when they are read again, nothing is written. Otherwise returns why
// the node stays as it is: it is the only member, too many folders are there, or too little space.
std::optional<StartFailure> BeginRepair(const Host& host, const Settings& settings,
                                        const std::string& damage, EventLog* log);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_REPAIR_H_
