// LOCKSTEP_KEY has two meanings: the TLS key file that lockstepctl reads, and the key that a command of
// `lock`, `elect` or `watch` receives. It has the second one while it equals LOCKSTEP_DATA_KEY.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_JOB_KEY_VARIABLES_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_JOB_KEY_VARIABLES_H_

#include <string>

#include "server/tools/ctl/job/program.h"

namespace lockstep::server::ctl {

// Returns the variables that pass `key` to a command, and preserve the TLS key file for a nested lockstepctl.
Program::Variables KeyVariables(const std::string& key);

// Returns the TLS key file that LOCKSTEP_KEY names, or named before KeyVariables() replaced it; "" if none.
std::string TlsKeyOfKeyVariable();

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_JOB_KEY_VARIABLES_H_
