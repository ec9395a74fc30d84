// Repeats the network faults of a run's plan in the cluster of a drill, which has other machines and timeouts.

#ifndef LOCKSTEP_SIM_DRILLS_NETWORK_REPLAY_H_
#define LOCKSTEP_SIM_DRILLS_NETWORK_REPLAY_H_

#include <vector>

#include "core/random.h"
#include "core/types.h"
#include "sim/machine/network.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Returns a few consecutive link faults of `plan`, moved to `machines` and scaled to the election timeout of `drill`.
// They begin at time 0, and end within a few election timeouts. A flapping link yields one fault for each outage.
// REQUIRES: `machines` is not empty, and has `leader`.
std::vector<Fault> DrawLinkFaults(const Plan& plan, const Settings& drill,
                                  std::vector<NodeId> machines, NodeId leader, Random& random);

// Returns the links of `drill`, but they delay, reorder, lose, repeat and corrupt messages as those of `plan` do.
NetworkSettings FaultyLinksOf(const Plan& plan, const Settings& drill);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_NETWORK_REPLAY_H_
