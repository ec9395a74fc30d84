// Finds the callback in which an application's code crashes.

#ifndef LOCKSTEP_SIM_HUNT_CRASH_SITE_H_
#define LOCKSTEP_SIM_HUNT_CRASH_SITE_H_

#include <string>

#include "core/types.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Runs the plan in a forked process. Returns what was running when that crashed, such as `Apply("add 1")`, or an empty
// string if it did not crash or no callback was running. REQUIRES: the plan has an application, and no thread runs.
std::string FindCrashSite(Plan plan, Duration time_max);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_CRASH_SITE_H_
