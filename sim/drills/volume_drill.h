// An operator copies, loses, corrupts and restores any subset of a cluster's volumes, and changes its size. The drill
// checks the rule of server/node/membership/identity.h by what clients see:
//   - no intact member is expelled, and no copy serves;
//   - all nodes that serve are one cluster, and it is not empty while any volume or backup is left;
//   - while a quorum of the volumes is intact, no write is lost, and auto-join rebuilds the others;
//   - without that quorum, corrupt files stay in place.

#ifndef LOCKSTEP_SIM_DRILLS_VOLUME_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_VOLUME_DRILL_H_

#include "core/random.h"
#include "sim/base/probes.h"

namespace lockstep::sim {

// Throws Violation.
void RehearseVolumeAccidents(Random random, ProbeCounts& probes);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_VOLUME_DRILL_H_
