// A drill runs an operator's commands, such as a restore, on a copy of a disk. It takes no simulated time, and does not
// affect the cluster. Every function throws Violation if a check fails.

#ifndef LOCKSTEP_SIM_DRILLS_DRILLS_H_
#define LOCKSTEP_SIM_DRILLS_DRILLS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/rows.h"
#include "core/random.h"
#include "core/types.h"
#include "server/node/datadir/recover.h"
#include "sim/base/property.h"
#include "sim/check/judge/judge.h"
#include "sim/disk/disk.h"
#include "sim/machine/node.h"
#include "sim/plan/plan.h"
#include "storage/identity.h"

namespace lockstep::sim {

// The files with which a restored or recovered cluster begins.
struct Successor {
  struct Member {
    std::shared_ptr<Disk> disk;
    server::Settings flags;
    std::size_t machine = 0;  // from 0
  };
  Property property;
  std::vector<Member> members;
  std::size_t machines = 1;  // the others join
  Revision last_copied;      // the last revision of the old cluster that the files have
  Revision revision;         // of the files
  bool skips_revisions = true;
};

// Performs what needs running nodes and simulated time (sim/world/procedures).
class ProcedureRunner {
 public:
  virtual ~ProcedureRunner() = default;
  virtual void BeginStep(const Fault& step) = 0;
  // Starts the cluster with number `to`. With 0, it is stopped again after its first checks.
  virtual void StartSuccessor(Successor successor, std::uint16_t to) = 0;
};

// Checks that scheduled backups are written exactly when due, get their final name only once intact and durable, and
// are deleted neither too early nor too late.
void RunBackupRotationDrill(Random random);

// Stops and restarts a copy of `node`. Returns whether the start used the applied index that the stop recorded.
// REQUIRES: node.running().
bool RunCleanStopDrill(const SimNode& node, const Judge& judge, Random random);

// Starts corrupted copies of `node`. Returns false if its files are already unusable. REQUIRES: node.running().
bool RunCorruptionDrill(const SimNode& node, const Judge& judge, Random random);

// Starts a member with and without --force-new-cluster.
void RunForceNewClusterDrill(Random random);

// Deletes, restores and moves etcd's member/ directory and wal-dir between starts.
void RunMemberDirectoryDrill(Random random);

// Recovers a cluster from a copy of `disk`, which belongs to node `identity`. Returns nullopt if there is nothing to
// recover, as on a corrupt disk.
std::optional<Successor> RunRecoveryDrill(const storage::Identity& identity, const Disk& disk,
                                          const Plan& plan, const Judge& judge, Random random);

// Exports state.db from a copy of `disk`, possibly after an injected I/O error. Returns the snapshot file, or nullopt
// if the node's files are missing or corrupt.
std::optional<std::string> RunBackupDrill(const storage::Identity& identity, const Disk& disk,
                                          const Judge& judge, Random random);

// Restores `snapshot`, the output of the Snapshot RPC, with random options and interruptions. The result must be the
// committed state at the snapshot's index, at revision `at_least` or later. Returns nullopt, and does nothing, if the
// run's faults void that guarantee.
std::optional<Successor> RunRestoreDrill(const std::string& snapshot, Revision at_least,
                                         const Plan& plan, const Judge& judge, Random random);

// If `snapshot` does not match its hash, checks that a restore refuses it, and returns true.
bool RunCorruptRestoreDrill(const std::string& snapshot, Random random);

// Flips a bit in a copy of `disk` and runs `recover --salvage`. `intact` is the state that `disk` holds.
void RunSalvageDrill(const storage::Identity& identity, const Disk& disk,
                     server::RecoverOptions options, const kv::Image& intact, Random random);

// Checks that state.db respects the reserve of a nearly full disk, and frees space after deletes.
void RunSpaceDrill(Random random);

// Starts a member on the directory layout of an earlier release.
void RunUpgradeDrill(Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DRILLS_H_
