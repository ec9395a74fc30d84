// The directory of scheduled backups (server/node/backup/backup_directory.h), shared by two members, through
// interruptions, corruption and wrong clocks.

#ifndef LOCKSTEP_SIM_DRILLS_BACKUP_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_BACKUP_DRILL_H_

#include "core/random.h"

namespace lockstep::sim {

// Throws Violation if a backup is named before it is intact and durable, is deleted too early or too late, or is
// written when it is not due, or not when it is.
void RehearseBackupRotation(Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_BACKUP_DRILL_H_
