// Prints a stack trace if this process crashes, since a crash during a live run may not repeat.

#ifndef LOCKSTEP_SIM_SHELL_CRASH_TRACE_H_
#define LOCKSTEP_SIM_SHELL_CRASH_TRACE_H_

#include <string>

namespace lockstep::sim {

// From now on, a fatal signal prints the stack of its thread to standard error, and to the file `path` unless that is
// empty. Leaves the handlers of a sanitizer in place. REQUIRES: this process has one thread.
void TraceCrashes(const std::string& path = "");

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CRASH_TRACE_H_
