// lockstepd's exit codes (server/node/base/exit_codes.h) for --help.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_EXIT_CODE_HELP_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_EXIT_CODE_HELP_H_

#include <string>

namespace lockstep::server {

// One line per code.
std::string DescribeExitCodes();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_EXIT_CODE_HELP_H_
