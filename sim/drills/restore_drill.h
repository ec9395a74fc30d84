// Backup and restore (server/node/datadir/restore.h), on a machine of their own while the cluster goes on.

#ifndef LOCKSTEP_SIM_DRILLS_RESTORE_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_RESTORE_DRILL_H_

#include <optional>
#include <string>

#include "core/random.h"
#include "core/types.h"
#include "sim/check/model/judge.h"
#include "sim/disk/disk.h"
#include "sim/plan/plan.h"
#include "storage/identity.h"

namespace lockstep::sim {

// A snapshot file of what the state.db on `disk` holds, written from a copy of the disk, perhaps with an I/O error
// at first. Nullopt if the files are missing or corrupt.
std::optional<std::string> RehearseBackup(const storage::Identity& identity, const Disk& disk,
                                          const Judge& judge, Random random);

// Restores `snapshot`, a file as the Snapshot RPC streams it, with drawn options and interruptions. Throws Violation
// unless the result is the committed state at the snapshot's index, with a revision of `at_least`. Returns false, and
// does nothing, in a run whose faults void that promise.
bool RehearseRestore(const std::string& snapshot, Revision at_least, const Settings& settings,
                     const Judge& judge, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_RESTORE_DRILL_H_
