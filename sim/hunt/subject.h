// What a simulator program tests: the store itself (a null application), or an application of the user's.

#ifndef LOCKSTEP_SIM_HUNT_SUBJECT_H_
#define LOCKSTEP_SIM_HUNT_SUBJECT_H_

#include <optional>
#include <string>

#include "sim/application.h"
#include "sim/plan/plan.h"
#include "sim/trace/provenance.h"

namespace lockstep::sim {

// What is wrong with it; empty if nothing is.
std::string Validate(const Application& application);

// The user's application that the plan needs; null if it has none.
const Application* OwnApplicationOf(const Plan& plan);

// "Lockstep 0.3.0 (1a2b3c4)", or "ledger 1.0 on Lockstep 0.3.0 (1a2b3c4)".
std::string VersionOf(const Application* application);

// "seed 17" or "seed 17 --beyond".
std::string NameOf(const PlanOrigin& origin);

// `command` replays the plan.
Provenance ProvenanceOf(const Plan& plan, std::string command);

// The plan in a file. Nullopt, with `error` naming the file and the cause, if there is none.
std::optional<Plan> ReadPlanFile(const std::string& path, const Application* application,
                                 std::string* error);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SUBJECT_H_
