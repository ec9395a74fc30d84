// The disaster tool: makes a new cluster of one from the files of one node, when a majority of the
// old cluster is lost for good. All entries of this node's log count as committed from then on;
// what only the others had is lost.
//
// Offline, and safe to be killed: the new files are made beside the old ones, which are copied
// first; a note in the directory then says that they are to be put in place, without which nothing has
// changed and with which the next run only finishes. lockstepd does not start while the note is
// there, nor while a recovery runs: the old files and then the new ones are locked until all is in
// place. Everything that is made has the owner, group and mode of what it takes the place of.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_RECOVER_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_RECOVER_H_

#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/state_machine.h"
#include "core/types.h"
#include "server/node/base/file_system.h"
#include "server/node/base/host.h"
#include "storage/salvage.h"

namespace lockstep::server {

// The note's name in a data directory.
inline constexpr char kRecoveryName[] = "recovery-under-way";
// In the copy of the old files, if keys were lost. Each line has "lost" or "uncertain", a space, and a key with C's escapes.
inline constexpr char kLossesName[] = "lost-keys";

struct RecoverOptions {
  std::filesystem::path data_dir;
  std::string cluster_name;      // of the old cluster; empty: as the file `members` says
  std::string new_cluster_name;  // another one
  NodeId node;                   // 0: as the file `members` says
  std::string peer_address;
  std::string client_address;
  // Told what comes next, for people.
  std::function<void(const std::string& doing)> progress = nullptr;
  const StateMachineType* state_machine = nullptr;  // applies its commands in the log
  bool salvage = false;                             // go on even if corrupt values cost keys
};

// What the directory holds, looked at without a change.
struct RecoverPlan {
  NodeId node;
  // Whether it became a member by joining or forming: it also starts as it was last started, with
  // the new cluster's name.
  bool had_joined = false;
  raft::Membership members;  // of the old cluster, as this node knows it
  raft::LogPosition last;    // of the log
  Index applied;             // what was known to be committed and applied for certain
  kv::Summary held;          // of what the node has, as the old cluster counted
  kv::Summary summary;       // what the new cluster begins with
  std::size_t keys = 0;
  storage::Losses losses;
  std::string unfinished;  // not empty: an earlier run was cut off, this is what it had made
};

// Reads and checks all files. Unavailable if a node runs on the directory; DataLoss if they are
// corrupt, except for values that are not needed or may be given up; FailedPrecondition if they are not of that cluster and node.
absl::StatusOr<RecoverPlan> PlanRecovery(FileSystem& files, const RecoverOptions& options);

// Does it. Returns the directory with the copy of the old files.
absl::StatusOr<std::filesystem::path> Recover(const Host& host, const RecoverOptions& options);

// What the recovery has lost that returned `copy`, even if it only finished an interrupted one.
absl::StatusOr<storage::Losses> ReadLosses(FileSystem& files, const std::filesystem::path& copy);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_RECOVER_H_
