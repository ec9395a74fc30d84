// What etcd's operators do to member/ (server/node/datadir/member_directory.h): they delete it, replace it with a
// restore, and put it back, also while a start is unfinished. Each start must follow the table in that header, and no
// data that the node has had may be deleted. They also change, lose and move wal-dir (wal_directory.h): the log must
// follow it, and never go back.

#ifndef LOCKSTEP_SIM_DRILLS_MEMBER_DIRECTORY_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_MEMBER_DIRECTORY_DRILL_H_

#include "core/random.h"

namespace lockstep::sim {

// Needs nothing of the simulated cluster. Throws Violation if anything is wrong.
void RehearseMemberDirectory(Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_MEMBER_DIRECTORY_DRILL_H_
