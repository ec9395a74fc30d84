// Plans as text that people can read, edit and commit (docs/simulator/plans.md).

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_TEXT_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_TEXT_H_

#include <optional>
#include <string>
#include <string_view>

#include "sim/plan/plan.h"

namespace lockstep::sim {

// The text from which ReadPlan() makes an equal plan. REQUIRES: Validate(plan) is empty, and its
// faults and operations are in order of time.
std::string WritePlan(const Plan& plan);

// The plan that `text` describes, valid and in order of time. Nullopt if it describes none, with
// `error` naming the line and what is wrong with it. The plan may name `application`, or that of
// sim/workload/scripts/counters.h if this is null.
std::optional<Plan> ReadPlan(std::string_view text, std::string* error,
                             const Application* application = nullptr);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_TEXT_H_
