// A client that takes lasting memory or disk space until a node refuses it.

#ifndef LOCKSTEP_SIM_LOAD_EXHAUSTION_H_
#define LOCKSTEP_SIM_LOAD_EXHAUSTION_H_

#include "sim/load/contests.h"

namespace lockstep::sim {

// Adds watches, then sessions, and then keys. Throws Violation if a limit is missing, comes too early, or outlasts its cause.
// REQUIRES: contest.settings.memory_bytes != 0.
void ExhaustMemory(const Contest& contest);
// Likewise with values that cannot be compressed. REQUIRES: settings.disk_bytes != 0.
void ExhaustDisk(LoadClient& client, const Settings& settings, Random& random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_EXHAUSTION_H_
