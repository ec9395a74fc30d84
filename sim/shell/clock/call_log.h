// A log of the command's system calls, which explains why two runs of one schedule differ.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_CALL_LOG_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_CALL_LOG_H_

#include <cstdint>
#include <string>

#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

// Appends a line for a call that has returned `result`.
void LogCall(const Tracee& tracee, const SystemCall& call, std::int64_t result, std::string* log);

// Names the first call that the two runs made differently, and the calls before it that returned different data. Returns
// "" if there is no such call.
std::string ExplainDifference(const std::string& first, const std::string& second);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_CALL_LOG_H_
