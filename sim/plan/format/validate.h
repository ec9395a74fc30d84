// Whether a plan can be run.

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_VALIDATE_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_VALIDATE_H_

#include <string>

#include "sim/plan/plan.h"

namespace lockstep::sim {

// Empty if `plan` can be run, else what is wrong with it, in words.
std::string Validate(const Plan& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_VALIDATE_H_
