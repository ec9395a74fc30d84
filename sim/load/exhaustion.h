// A client that takes lasting memory until a node refuses it.

#ifndef LOCKSTEP_SIM_LOAD_EXHAUSTION_H_
#define LOCKSTEP_SIM_LOAD_EXHAUSTION_H_

#include "sim/load/load_client.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Adds watches, then sessions, and then keys. Throws Violation if a limit is missing, comes too early, or outlasts its cause.
// REQUIRES: settings.memory_bytes != 0.
void ExhaustMemory(LoadClient& client, const Settings& settings);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_EXHAUSTION_H_
