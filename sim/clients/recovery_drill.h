// What operators do when a majority is lost for good (server/node/datadir/recover.h), done with a copy
// of one node's disk while the cluster goes on: its files are made those of a new cluster, with the
// power cut in the middle, and what comes out must hold what the node had, and get on by itself.
// Clients of the old cluster live on, and were told more than this node knows: no number that was
// given to them may stand for anything else.

#ifndef LOCKSTEP_SIM_CLIENTS_RECOVERY_DRILL_H_
#define LOCKSTEP_SIM_CLIENTS_RECOVERY_DRILL_H_

#include <cstdint>

#include "core/random.h"
#include "core/types.h"
#include "sim/disk/disk.h"
#include "sim/oracles/judge.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// `disk` is that of `node`, and stays as it is. The power is cut at the `cut_at`-th change that is
// made to the new files, if there are so many, and they are made again. Returns whether there was
// something to recover: not on a disk that was damaged. Throws Violation if anything is wrong.
bool RehearseRecovery(NodeId node, const Disk& disk, const Settings& settings, std::uint64_t cut_at,
                      const Judge& judge, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLIENTS_RECOVERY_DRILL_H_
