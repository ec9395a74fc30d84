// What a replica keeps in a node's two files: what they held when it started, and what is to be
// written to state.db.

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

// What the two files of a node held when it started. raft::DurableState{} and kv::Image{} for a
// node that never ran.
struct StoredState {
  raft::DurableState log;
  kv::Image image;
  // What the image's rows are in memory, if it has none because they were not to be there twice. Whoever
  // starts a replica takes it.
  std::shared_ptr<kv::Machine> machine;
  raft::ReceivedParts received;
  // The last entry that the previous process applied, if it stopped cleanly and recorded that.
  std::optional<raft::LogPosition> applied_at_stop = {};
};

// To add to state.db in one transaction; then CheckpointStored().
struct Checkpoint {
  CheckpointId id;
  std::vector<kv::Delta> deltas;  // at least one; each builds on the one before
};

// A part of a snapshot, to keep beside the data in state.db; then SnapshotPartStored(). The last
// one makes what was kept the data.
struct ReceivedPart {
  CheckpointId id;
  raft::SnapshotPart part;
};

// To remove from state.db what was kept of a snapshot.
struct ForgetParts {};

using StateWrite = std::variant<Checkpoint, ReceivedPart, ForgetParts>;

// Values to read from the current data in state.db; then ValuesRead(). Loads may overtake each other and writes.
struct ValuesWanted {
  std::uint64_t owner = 0;          // the replica's own business
  std::vector<std::uint64_t> rows;  // ascending
};
struct ValuesLoaded {
  ValuesWanted wanted;
  std::vector<Bytes> values;  // one for each row; empty if state.db does not have it
};

// Background work on state.db: verifies about so many bytes, from where the last step ended, and returns some free
// space to the file system. Then Maintained().
struct Maintenance {
  std::uint64_t scrub_bytes = 0;
};

// What became of a ReceivedPart.
struct PartOutcome {
  std::string rejected;  // why it was not stored, or the snapshot not installed; else empty
  std::unique_ptr<kv::Machine> installed;  // of the last one: the data, which state.db now holds
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_STORED_STATE_H_
