// Plans as text that people can read, edit and commit (docs/simulator/plans.md).

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_TEXT_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_TEXT_H_

#include <optional>
#include <string>
#include <string_view>

#include "sim/plan/plan.h"

namespace lockstep::sim {

// Returns text that ReadPlan() parses into an equal plan.
// REQUIRES: Validate(plan) is empty, and the faults and operations are sorted by time.
std::string WritePlan(const Plan& plan, bool with_inputs = true);

// Parses and validates a plan, and sorts it by time. On failure, returns nullopt and sets `error` to the line and the
// cause. The plan may name `application` or, if that is null, the built-in CountersApplication().
std::optional<Plan> ReadPlan(std::string_view text, std::string* error,
                             const Application* application = nullptr);

// Parses a fault without a time, such as "crash node=1 for=2", and validates it for `plan`. Fails as ReadPlan() does.
std::optional<Fault> ParseFault(const Plan& plan, const std::string& text, std::string* error);

// Returns an error message, or an empty string if `plan` is valid.
std::string Validate(const Plan& plan);

// Parses "NAME=VALUE" into `parameters`. Returns an error message, or an empty string if it suits the application.
std::string ReadParameter(const Application& application, const std::string& text,
                          PlanParameters* parameters);

// Returns the reference of the plan format, as Markdown. A test compares it with docs/simulator/plans.md.
std::string PlanReferencePage();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_TEXT_H_
