// Corruption and operator mistakes, many of each, on a copy of a stopped node's disk. A start is refused
// and changes no database, or it finds the node's identity and data unchanged.

#ifndef LOCKSTEP_SIM_DRILLS_CORRUPTION_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_CORRUPTION_DRILL_H_

#include "core/random.h"
#include "sim/check/model/judge.h"
#include "sim/machine/node.h"

namespace lockstep::sim {

// False if the node's files are unusable already. Throws Violation. REQUIRES: node.running().
bool RehearseCorruption(const SimNode& node, const Judge& judge, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_CORRUPTION_DRILL_H_
