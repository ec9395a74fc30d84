// A clean stop and the next start (server/node/datadir/clean_stop.h), with a copy of a running node's disk. With the
// record, the node serves what it had applied without a leader; it never serves less, and no record counts twice or
// for a log that has changed.

#ifndef LOCKSTEP_SIM_DRILLS_CLEAN_STOP_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_CLEAN_STOP_DRILL_H_

#include "core/random.h"
#include "sim/check/model/judge.h"
#include "sim/machine/node.h"

namespace lockstep::sim {

// Returns whether a record was used. Throws Violation if anything is wrong. REQUIRES: node.running().
bool RehearseCleanStop(const SimNode& node, const Judge& judge, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_CLEAN_STOP_DRILL_H_
