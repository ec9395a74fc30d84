// What a replica wants done with state.db, as jobs that are done one after the other. The server's
// driver and the simulator's do them with this, so that what is tried in the one is the order of
// the other.

#ifndef LOCKSTEP_STORAGE_STATE_STATE_JOBS_H_
#define LOCKSTEP_STORAGE_STATE_STATE_JOBS_H_

#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "core/replica.h"
#include "core/stored_state.h"
#include "core/types.h"
#include "storage/disk.h"

namespace lockstep::storage {

// To end the view that parts of snapshots were read from.
struct CloseView {};

using StateJob = std::variant<StateWrite, CloseView, raft::PartWanted, Maintenance>;

// Moves out of `effects` what concerns state.db, in the order in which it is to be done.
std::vector<StateJob> TakeStateJobs(Effects& effects);

struct PartStored {
  CheckpointId id;
  PartOutcome outcome;
};
struct PartRead {
  raft::PartWanted wanted;
  raft::SnapshotPart part;
};
struct Maintained {};
// What the replica is to be told of a job: nothing, that a checkpoint is stored, or one of the
// above.
using StateResult = std::variant<std::monostate, CheckpointId, PartStored, PartRead, Maintained>;

// Does one job, and takes the changes of a checkpoint out of it. An error is final for the running
// node.
absl::StatusOr<StateResult> Do(StateJob& job, Disk& disk);

// Loads run beside these jobs. An error is final here too.
absl::StatusOr<ValuesLoaded> Load(ValuesWanted wanted, Disk& disk, std::size_t loader);
// The error with which a node stops for Effects::has_lost_value.
absl::Status LostValueError();

// Tells the replica what came of a job.
void Report(StateResult result, Replica& replica, Instant now);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_JOBS_H_
