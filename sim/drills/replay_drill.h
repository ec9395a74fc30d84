// All members of a cluster with authentication crash, with checkpoints from before it was enabled. A client without
// credentials must achieve nothing while they replay their logs. Before the crash, a waiting Lock must outlive its token.

#ifndef LOCKSTEP_SIM_DRILLS_REPLAY_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_REPLAY_DRILL_H_

#include "core/random.h"

namespace lockstep::sim {

// Throws Violation.
void RehearseAnonymousReplay(Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_REPLAY_DRILL_H_
