// Helpers for the system under test: the store itself (a null application), or a user's application.

#ifndef LOCKSTEP_SIM_HUNT_SUBJECT_H_
#define LOCKSTEP_SIM_HUNT_SUBJECT_H_

#include <optional>
#include <string>

#include "sim/application.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

// Returns an error message, or an empty string if the application is valid.
std::string Validate(const Application& application);

// Returns the user's application that the plan needs; null if it needs none or the built-in one.
const Application* UserApplicationOf(const Plan& plan);

// Returns "Lockstep 0.3.0 (1a2b3c4)", or "ledger 1.0 on Lockstep 0.3.0 (1a2b3c4)".
std::string VersionOf(const Application* application);

// Returns "seed 17" or "seed 17 --beyond".
std::string NameOf(const PlanOrigin& origin);

// Returns the seed and version that a report cites. `command` replays the plan.
Provenance ProvenanceOf(const Plan& plan, std::string command);

// On failure, returns nullopt and sets `error` to the file name and the cause.
std::optional<Plan> ReadPlanFile(const std::string& path, const Application* application,
                                 std::string* error);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SUBJECT_H_
