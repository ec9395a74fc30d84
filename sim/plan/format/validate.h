// Checks that a plan (the settings, faults and client operations of a simulation) can be run.

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_VALIDATE_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_VALIDATE_H_

#include <string>

#include "sim/plan/plan.h"

namespace lockstep::sim {

// Returns an error message, or an empty string if `plan` is valid.
std::string Validate(const Plan& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_VALIDATE_H_
