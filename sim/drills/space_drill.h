// Deletes, puts and maintenance of state.db on a nearly full disk, mostly while a backup's reader pins the write-ahead
// log. A node that accepts puts only above its reserve never fills the disk, and gets the deleted data's space back.

#ifndef LOCKSTEP_SIM_DRILLS_SPACE_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_SPACE_DRILL_H_

#include "core/random.h"

namespace lockstep::sim {

// Throws Violation.
void RehearseFullDisk(Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SPACE_DRILL_H_
