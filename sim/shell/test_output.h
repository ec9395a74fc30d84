// Finds the failed test and its message in the output of the user's command.

#ifndef LOCKSTEP_SIM_SHELL_TEST_OUTPUT_H_
#define LOCKSTEP_SIM_SHELL_TEST_OUTPUT_H_

#include <string>

namespace lockstep::sim {

// Returns `verdict` with the first failed test and, on further lines, the end of `output`. Returns "" if `verdict` is
// empty. If the command has exited by itself, the last line is the message with which it failed, after kMessageLine.
std::string WithOutput(std::string verdict, const std::string& output, bool has_exited);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_TEST_OUTPUT_H_
