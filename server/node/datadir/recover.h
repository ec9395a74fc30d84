// Disaster recovery: creates a new single-member cluster from one node's files after the old cluster has permanently
// lost its quorum. All entries of this node's log count as committed; entries that only other members had are lost.
//
// Recovery runs offline and is crash-safe. It copies the old files, builds the new ones beside them, and writes a
// marker file. Before the marker exists, nothing has changed; afterwards, the next run only moves the new files into
// place. lockstepd does not start while the marker exists or a recovery runs, because the old and then the new files
// stay locked. Each new file gets the owner, group and mode of the one that it replaces.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_RECOVER_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_RECOVER_H_

#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "core/kv/machine/revision_skip.h"
#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/state_machine.h"
#include "core/types.h"
#include "server/node/base/file_system.h"
#include "storage/salvage.h"

namespace lockstep::server {

// The name of the marker file.
inline constexpr char kRecoveryMarkerName[] = "recovery-under-way";
// Written to the copy of the old files if keys were lost. Each line is "lost KEY" or "uncertain KEY", with C escapes.
inline constexpr char kLossesName[] = "lost-keys";

struct RecoverOptions {
  std::filesystem::path data_dir;
  std::string cluster_name;      // the old name; empty: use the file `members`
  std::string new_cluster_name;  // must differ from the old name
  NodeId node;                   // 0: use the file `members`
  std::string peer_address;
  std::string client_address;
  // Called before each step with a description for the user.
  std::function<void(const std::string& step)> progress = nullptr;
  const StateMachineType* state_machine = nullptr;  // a user's, to apply its log entries
  bool salvage = false;  // continue even if keys are lost to corrupt values
  // Decides the new cluster's revision. Default for Recover(): the host's. Set it to make a plan exact.
  std::optional<kv::SkipSource> skip = {};
};

// Describes the old data and the result that a recovery would have.
struct RecoverPlan {
  NodeId node;
  // Whether the node got its ID by a join, bootstrap or repair. If so, it also starts with its previous flags and the
  // new cluster name.
  bool had_joined = false;
  raft::Membership members;  // of the old cluster, as this node knows it
  raft::LogPosition last;    // of the log
  Index applied;             // known to be committed and applied
  kv::Summary held;          // the node's applied index, revision and data hash in the old cluster
  kv::Summary summary;       // those of the new cluster's initial state
  std::size_t keys = 0;
  storage::Losses losses;  // keys that corrupt values make lost or uncertain
  std::string unfinished;  // if an earlier run was interrupted, the path of its copy
};

// Reads and verifies all files, and changes nothing. Returns Unavailable if a node runs on the directory,
// FailedPrecondition if the files belong to another cluster or node, and DataLoss if they are corrupt, except in values
// that are not needed or that `salvage` may drop.
absl::StatusOr<RecoverPlan> PlanRecovery(FileSystem& files, const RecoverOptions& options);

inline kv::SkipSource SkipSourceOf(net::Environment& environment) {
  return {.unix_time = environment.UnixTime(), .random = environment.RandomNumber()};
}

// Performs the recovery. Returns the directory with the copy of the old files.
absl::StatusOr<std::filesystem::path> Recover(const Host& host, const RecoverOptions& options);

// Returns the keys lost by the Recover() that returned `copy`, even if that call only finished an interrupted run.
absl::StatusOr<storage::Losses> ReadLosses(FileSystem& files, const std::filesystem::path& copy);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_RECOVER_H_
