// Brings a standby up to a snapshot of its source.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_SEED_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_SEED_H_

#include "absl/status/status.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// The temporary files of a leader, in its data directory.
inline constexpr char kSeedFileName[] = "standby-seed.tmp";
inline constexpr char kUsersFileName[] = "standby-users.tmp";
inline constexpr char kSpoolFileName[] = "standby-changes.tmp";

// Keeps the keys that the snapshot has too, erases those that the source has changed in its compacted history, and
// appends the snapshot's later revisions. So the same steps fill an empty standby, resume after an interruption, and
// recover from a compaction that has overtaken the standby. On success, the standby follows.
// Returns Diverged(), and changes nothing, if the snapshot contradicts the standby's keys.
absl::Status Seed(const Member& source);

// Replaces the standby's users and roles. It needs a whole snapshot, since nothing else has the password hashes.
absl::Status CopyUsers(const Member& source);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_SEED_H_
