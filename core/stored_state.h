// The interface between a replica and its storage: the state loaded at startup, and the operations on state.db.

#ifndef LOCKSTEP_CORE_STORED_STATE_H_
#define LOCKSTEP_CORE_STORED_STATE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/kv/rows.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep {

namespace kv {
class Machine;
}

// The log and the data that a node loaded at startup. Both are default-constructed for a node that never ran.
struct StoredState {
  raft::DurableState log;
  kv::Image image;  // the data of the last checkpoint
  // If set, the rows are already loaded here, and `image` omits them to save memory. Replica::Start() moves from it.
  std::shared_ptr<kv::Machine> machine;
  raft::ReceivedParts received;  // the stored chunks of an incomplete snapshot
  // The last entry that the previous process applied, if it stopped cleanly and recorded that.
  std::optional<raft::LogPosition> applied_at_stop = {};
  // The wall clock at the start. Only the first leader after a restore uses it (core/kv/machine/revision_skip.h).
  Duration unix_time = {};
};

// The changes applied since the last checkpoint, to write to state.db in one transaction. Report completion with
// Replica::CheckpointStored().
struct Checkpoint {
  CheckpointId id;
  std::vector<kv::Delta> deltas;  // at least one; each builds on the one before
};

// A snapshot chunk to stage in state.db. With the last chunk, the staged snapshot replaces the data. Report completion
// with Replica::SnapshotPartStored().
struct ReceivedPart {
  CheckpointId id;
  raft::SnapshotPart part;
  std::uint64_t reserve_bytes = 0;  // the chunk is rejected if it would leave less disk space
  // The replica has freed its data for this last chunk. Only one with memory_bytes_max does that.
  bool is_unloaded = false;
};

// Deletes the staged snapshot chunks from state.db.
struct DiscardParts {};

using StateWrite = std::variant<Checkpoint, ReceivedPart, DiscardParts>;

// Values to read from the current data in state.db. Report them with Replica::ValuesRead(). Loads may complete in any
// order relative to each other and to writes.
struct ValuesWanted {
  std::uint64_t owner = 0;  // identifies the replica's waiting task; storage returns it as is
  std::vector<std::uint64_t> rows;  // row IDs, ascending
};
struct ValuesLoaded {
  ValuesWanted wanted;
  std::vector<Bytes> values;  // one for each row; empty if state.db does not have it
};

inline constexpr std::uint64_t kMaintenanceCopiedBytesMax = 16 << 20;

// Background work on state.db: verify about `scrub_bytes`, from where the last step ended, and return some free space
// to the file system. Report completion with Replica::Maintained().
struct Maintenance {
  std::uint64_t scrub_bytes = 0;
  bool is_disk_short = false;  // space is worth reclaiming even at a high cost
  // A random number that selects the block at which a pass begins. No position is stored, so a node that always began at
  // the first block, and restarts more often than a pass takes, would never verify the last.
  std::uint64_t scrub_origin = 0;
  // About how much live data the step may copy to free space.
  std::uint64_t copied_bytes_max = kMaintenanceCopiedBytesMax;
};
struct MaintenanceResult {
  bool ends_pass = false;          // the scrub has verified all rows
  bool has_space_to_free = false;  // another step may free space, even without a write before it
  bool has_copied_much = false;    // at least half of Maintenance::copied_bytes_max
};

// The result of storing a ReceivedPart.
struct PartOutcome {
  std::string rejected;                    // why storing or installing failed; empty on success
  std::unique_ptr<kv::Machine> installed;  // for the last chunk: the new data of state.db
  // If ReceivedPart::is_unloaded, and the snapshot is rejected: the unchanged data of state.db.
  std::shared_ptr<kv::Machine> reloaded = {};
  std::uint64_t index_bytes = 0;  // about the most memory that the rows staged so far will take
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_STORED_STATE_H_
