// The application by which the seeds of lockstep-sim test how a user's state machine is hosted.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_COUNTERS_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_COUNTERS_H_

#include "sim/application.h"

namespace lockstep::sim {

const Application& CountersApplication();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_COUNTERS_H_
