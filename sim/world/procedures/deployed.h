// The procedures that run in a cluster of their own.

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_DEPLOYED_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_DEPLOYED_H_

#include <memory>

#include "absl/functional/function_ref.h"
#include "sim/drills/drills.h"
#include "sim/world/procedures/administrator.h"

namespace lockstep::sim {

// Checks that members deny anonymous clients while they replay their logs.
Settings AnonymousReplaySettings(Random random);
void CheckAnonymousReplay(Administrator& admin, Random random);

// Starts the members, and checks how they serve the clients of `old`. Then runs the cluster's lines of the plan, and
// stops it once no other procedure needs it.
void RunSuccessor(Administrator& admin, const Successor& successor, const Judge& old,
                  absl::FunctionRef<bool()> is_needed);

// `variant` is that of the line `deploy`.
Settings VolumeSettings(Random variant);
std::unique_ptr<Administrator> NewVolumeProcedure(Cluster& cluster, Random variant);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_DEPLOYED_H_
