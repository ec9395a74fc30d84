// What operators do when a majority is lost for good (server/node/datadir/recover.h), done with a copy
// of one node's disk while the cluster goes on. The command is interrupted and repeated; the old files must
// survive, and what comes out must hold what the node had, and get on by itself.
// Clients of the old cluster live on, and were told more than this node knows: no number that was
// given to them may stand for anything else.

#ifndef LOCKSTEP_SIM_DRILLS_RECOVERY_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_RECOVERY_DRILL_H_

#include "core/random.h"
#include "sim/check/model/judge.h"
#include "sim/disk/disk.h"
#include "sim/plan/plan.h"
#include "storage/identity.h"

namespace lockstep::sim {

// `disk` is that of the node `identity`, and stays as it is. Returns whether there was something to recover: not on
// a disk that is corrupt. Throws Violation if anything is wrong.
bool RehearseRecovery(const storage::Identity& identity, const Disk& disk, const Settings& settings,
                      const Judge& judge, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_RECOVERY_DRILL_H_
