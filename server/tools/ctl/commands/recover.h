// `lockstepctl recover`: tells what a recovery would lose, asks, does it, and says how to go on.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_RECOVER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_RECOVER_H_

#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {

// Explains and asks on standard error and standard input, and returns what is to be printed at the
// end.
Printed RunRecover(const RecoverCommand& command, bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_RECOVER_H_
