// `lockstepctl recover --salvage` on a copy of a node's files with a flipped bit. Each key is intact or listed, users
// and leases are unchanged, and nothing is lost without the flag.

#ifndef LOCKSTEP_SIM_DRILLS_SALVAGE_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_SALVAGE_DRILL_H_

#include "core/kv/rows.h"
#include "core/random.h"
#include "server/node/datadir/recover.h"
#include "sim/disk/disk.h"
#include "storage/identity.h"

namespace lockstep::sim {

// `intact` is what the files on `disk` amount to; they stay as they are. Throws Violation.
void RehearseSalvage(const storage::Identity& identity, const Disk& disk,
                     server::RecoverOptions options, const kv::Image& intact, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SALVAGE_DRILL_H_
