// Plans that run an application (sim/application.h).

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_APPLICATION_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_APPLICATION_H_

#include "core/random.h"
#include "sim/application.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Both leave faults and operations in any order.

// Replaces the plan's operations with the application's. The faults stay, and clients get more. Settings that would
// change what the API promises get their defaults.
void TurnIntoPlanOf(const Application& application, Random random, Plan& plan);

// Gives some runs a state machine and its clients, beside all else.
void AddCounters(Random random, Plan& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_APPLICATION_H_
