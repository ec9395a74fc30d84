// Plans as text that people can read, edit and commit.
//
// LAYOUT  (version 1)
//   lockstep-plan 1
//   seed 17
//   set election_timeout_us 300000                  every setting, one a line; missing: its default
//   clock node=1 offset=12.500000 drift_ppm=-30     missing: a perfect clock
//   at 1.250000 crash node=leader for=0.400000      faults
//   at 2.000000 partition group=1,3 for=5.000000
//   at 3.000000 crash node=1 for=0.100000 when=snapshot-sent    once that probe is counted;
//                                                   with where= it strikes the node that counts it
//   op 0.013000 client=0 put keys=4                 operations
// Times are seconds with up to six decimals. A line that begins with # is a remark; empty lines
// mean nothing. Fault and operation lines may come in any order.

#ifndef LOCKSTEP_SIM_PLANNER_TEXT_H_
#define LOCKSTEP_SIM_PLANNER_TEXT_H_

#include <optional>
#include <string>
#include <string_view>

#include "sim/plan/plan.h"

namespace lockstep::sim {

// The text from which ReadPlan() makes an equal plan. REQUIRES: Validate(plan) is empty, and its
// faults and operations are in order of time.
std::string WritePlan(const Plan& plan);

// The plan that `text` describes, valid and in order of time. Nullopt if it describes none, with
// `error` naming the line and what is wrong with it.
std::optional<Plan> ReadPlan(std::string_view text, std::string* error);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLANNER_TEXT_H_
