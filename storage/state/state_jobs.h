// Turns a replica's effects on state.db into jobs that run sequentially. The server and the simulator share this code,
// so both run the jobs in the same order.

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

// Closes the read transaction from which snapshot chunks were read.
struct CloseView {};
struct DefragmentStep {};

using StateJob = std::variant<StateWrite, CloseView, raft::PartWanted, Maintenance, DefragmentStep,
                              raft::SpillJob>;

// Moves the work on state.db out of `effects`, in execution order.
std::vector<StateJob> TakeStateJobs(Effects& effects);

struct PartStored {
  CheckpointId id;
  PartOutcome outcome;
};
struct PartRead {
  raft::PartWanted wanted;
  raft::SnapshotPart part;
};
struct Spilled {};  // a SpillJob other than a read is complete
// The result of a job for the replica. A CheckpointId means that the checkpoint is stored.
using StateResult = std::variant<std::monostate, CheckpointId, PartStored, PartRead,
                                 MaintenanceResult, DefragmentResult, Spilled, raft::SpilledChunk>;

// Runs one job, and consumes the deltas of a checkpoint. An error is fatal for the node.
absl::StatusOr<StateResult> Do(StateJob& job, Disk& disk);

// Loads values, and may run concurrently with the jobs. `loader` is the index of the calling thread among those that
// load values; each has its own connection. An error is fatal for the node.
absl::StatusOr<ValuesLoaded> Load(ValuesWanted wanted, Disk& disk, std::size_t loader);
// The error with which a node stops when a load finds that state.db lacks a value that it must have.
absl::Status LostValueError();

// Delivers the result of a job to the replica.
void Report(StateResult result, Replica& replica, Instant now);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_JOBS_H_
