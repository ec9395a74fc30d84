// `lockstepctl downgrade`: prepares a stopped node's files for the oldest release that its cluster allows.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_DOWNGRADE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_DOWNGRADE_H_

#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {

// Returns what is to be printed.
Printed RunDowngrade(const DowngradeCommand& command, bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_DOWNGRADE_H_
