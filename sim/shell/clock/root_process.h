// Starts the first process of a traced tree.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_ROOT_PROCESS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_ROOT_PROCESS_H_

#include <sys/types.h>

#include "sim/shell/clock/virtual_time.h"

namespace lockstep::sim {

// Returns a child that is traced with all its descendants, and is about to execute options.program. It exits with an
// errno if it cannot. Throws std::runtime_error if this system forbids tracing.
pid_t StartRoot(const TraceOptions& options);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_ROOT_PROCESS_H_
