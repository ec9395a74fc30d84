// How the machines of a drawn plan become members, and the faults that strike them on the way.

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_MEMBERSHIP_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_MEMBERSHIP_H_

#include <cstdint>
#include <vector>

#include "core/random.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Draws how the cluster bootstraps and which API its operators use. Adds faults during the bootstrap, joins
// and repairs, which are too short for faults at random times. `victims` may lose their files.
void DrawMembership(const Random& random, const std::vector<std::uint64_t>& victims, Plan& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_MEMBERSHIP_H_
