// A built-in application with which lockstep-sim tests the hosting of user-defined state machines.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_COUNTERS_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_COUNTERS_H_

#include "sim/application.h"

namespace lockstep::sim {

const Application& CountersApplication();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_COUNTERS_H_
