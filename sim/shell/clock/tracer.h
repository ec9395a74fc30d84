// The tracer's loop. It follows each thread through its system calls, and advances the clock when all of them sleep.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TRACER_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TRACER_H_

#include "sim/shell/clock/virtual_time.h"

namespace lockstep::sim {

// Like RunInVirtualTime(), but this process is the tracer, and must exit afterwards. It passes signals on to the root.
// REQUIRES: it runs on one processor, and has one thread and no child.
TraceResult RunTracer(const TraceOptions& options);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TRACER_H_
