// Runs a command line of lockstepctl, and prints its output.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_RUN_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_RUN_H_

#include <string>
#include <vector>

namespace lockstep::server::ctl {

// `arguments` excludes the program's name. Returns the exit code.
int RunCommandLine(const std::vector<std::string>& arguments);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_RUN_H_
