// The simulation's only real clock, which times a run for its report.

#ifndef LOCKSTEP_SIM_WORLD_PROCESSOR_TIME_H_
#define LOCKSTEP_SIM_WORLD_PROCESSOR_TIME_H_

#include "core/types.h"

namespace lockstep::sim {

// Returns the thread's CPU time, so that a busy machine does not make the simulator look slow.
Duration ProcessorTime();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCESSOR_TIME_H_
