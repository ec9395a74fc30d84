// Drills run offline commands and starts on machines of their own, while the cluster goes on. Each is described in its
// file.

#ifndef LOCKSTEP_SIM_DRILLS_DRILLS_H_
#define LOCKSTEP_SIM_DRILLS_DRILLS_H_

#include <optional>
#include <string>

#include "core/kv/rows.h"
#include "core/random.h"
#include "core/types.h"
#include "server/node/datadir/recover.h"
#include "sim/base/probes.h"
#include "sim/check/model/judge.h"
#include "sim/disk/disk.h"
#include "sim/machine/node.h"
#include "sim/plan/plan.h"
#include "storage/identity.h"

namespace lockstep::sim {

// Throws Violation if a backup is named before it is intact and durable, is deleted too early or too late, or is
// written when it is not due, or not when it is.
void RehearseBackupRotation(Random random);

// Returns whether a record was used. Throws Violation if anything is wrong. REQUIRES: node.running().
bool RehearseCleanStop(const SimNode& node, const Judge& judge, Random random);

// False if the node's files are unusable already. Throws Violation. REQUIRES: node.running().
bool RehearseCorruption(const SimNode& node, const Judge& judge, Random random);

// Needs nothing of the simulated cluster. Throws Violation if anything is wrong.
void RehearseMemberDirectory(Random random);

// `disk` is that of the node `identity`, and stays as it is. Returns whether there was something to recover: not on
// a disk that is corrupt. Throws Violation if anything is wrong.
bool RehearseRecovery(const storage::Identity& identity, const Disk& disk, const Settings& settings,
                      const Judge& judge, Random random);

// Throws Violation.
void RehearseAnonymousReplay(Random random);

// A snapshot file of what the state.db on `disk` holds, written from a copy of the disk, perhaps with an I/O error
// at first. Nullopt if the files are missing or corrupt.
std::optional<std::string> RehearseBackup(const storage::Identity& identity, const Disk& disk,
                                          const Judge& judge, Random random);

// Restores `snapshot`, a file as the Snapshot RPC streams it, with drawn options and interruptions. Throws Violation
// unless the result is the committed state at the snapshot's index, with a revision of `at_least`. Returns false, and
// does nothing, in a run whose faults void that promise.
bool RehearseRestore(const std::string& snapshot, Revision at_least, const Settings& settings,
                     const Judge& judge, Random random);

// `intact` is what the files on `disk` amount to; they stay as they are. Throws Violation.
void RehearseSalvage(const storage::Identity& identity, const Disk& disk,
                     server::RecoverOptions options, const kv::Image& intact, Random random);

// Throws Violation.
void RehearseFullDisk(Random random);

// Throws Violation.
void RehearseVolumeAccidents(Random random, ProbeCounts& probes);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DRILLS_H_
