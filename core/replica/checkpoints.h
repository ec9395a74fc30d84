// Schedules and tracks a replica's writes to state.db: checkpoints of the applied state, and received snapshot chunks.
// Both share one sequence of IDs.

#ifndef LOCKSTEP_CORE_REPLICA_CHECKPOINTS_H_
#define LOCKSTEP_CORE_REPLICA_CHECKPOINTS_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <vector>

#include "core/disk_space.h"
#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/stored_state.h"
#include "core/types.h"

namespace lockstep {

class Checkpoints {
 public:
  // state.db holds all entries up to `stored`. A checkpoint is due once `entries_max` entries or `bytes_max` bytes were
  // applied since the last one began, or earlier if it could fill much of the free disk space. The first checkpoint of
  // a process is staggered by node ID, because members would otherwise always write at the same time.
  Checkpoints(NodeId self, Index stored, std::uint64_t entries_max, std::uint64_t bytes_max);

  // Counts an entry that added `bytes`, and during which compaction removed `removed_bytes`.
  void EntryApplied(std::size_t bytes, std::uint64_t removed_bytes = 0);
  // A compaction has erased its last version. Requests a checkpoint if that has much to remove.
  void SweepEnded();
  // Counts bytes of that entry that are in no log entry. copied_bytes() is their total until they are stored.
  void AddCopied(std::uint64_t bytes) { copied_bytes_ += bytes; }
  std::uint64_t copied_bytes() const {
    return copied_bytes_ + (in_flight_ ? in_flight_->copied_bytes : 0);
  }

  // The memory of the rows collected for the next checkpoint. For small values, it far exceeds the size of their entries.
  std::uint64_t row_bytes() const { return row_bytes_; }
  std::uint64_t row_bytes_in_flight() const { return in_flight_ ? in_flight_->row_bytes : 0; }
  bool is_in_flight() const { return in_flight_.has_value(); }

  void SetDiskSpace(const DiskSpace& space) {
    free_bytes_ = space.free_bytes + space.state_free_bytes;
  }

  // Makes a checkpoint due as soon as any applied entry is not stored.
  void Request() { requested_ = true; }

  // Returns a checkpoint of `machine` if one is due and can start. One is always due if disk space or memory `is_short`,
  // since nothing is freed until then. Otherwise collects changes in batches, to avoid one long pause later.
  std::optional<Checkpoint> Begin(kv::Machine& machine, bool is_short);
  // Collects the changed key rows if there are at least `rows_max`, even in the middle of an entry. `packs` allows
  // kv::PackedTombstones.
  void TakeKeyRows(kv::Machine& machine, std::uint64_t rows_max, bool packs);

  // Records that a checkpoint is durable. Returns false if `id` is not in flight.
  bool Stored(CheckpointId id);

  // Assigns an ID to a snapshot chunk. The last chunk starts an installation, which blocks checkpoints until
  // PartStored().
  ReceivedPart Receive(raft::SnapshotPart part);
  void PartStored(CheckpointId id);

  // Records that state.db holds a snapshot up to `applied`, which supersedes any checkpoint in flight.
  void Installed(Index applied);

  // state.db durably holds the entries up to stored(), and the versions of keys whose row IDs are at most stored_row().
  // Row IDs grow in write order.
  Index stored() const { return stored_; }
  std::uint64_t stored_row() const { return stored_row_; }
  bool is_requested() const { return requested_; }
  bool is_installing() const { return installation_ != CheckpointId(); }
  // The bytes applied since the checkpoint in flight began. They stay in memory.
  std::uint64_t backlog_bytes() const { return in_flight_ ? bytes_ : 0; }
  std::uint64_t bytes_in_flight() const { return in_flight_ ? in_flight_->bytes : 0; }

  // Returns the space that will be left once state.db holds all applied entries.
  DiskSpace WithoutBacklog(DiskSpace space) const;

 private:
  struct InFlight {
    CheckpointId id;
    Index index;
    std::uint64_t bytes = 0;  // applied since the previous checkpoint
    std::uint64_t row = 0;    // stored_row() once this checkpoint is durable
    std::uint64_t copied_bytes = 0;
    std::uint64_t row_bytes = 0;
  };

  void CollectDelta(kv::Machine& machine);
  void Keep(kv::Delta delta);
  void ResetCounters();

  std::uint64_t entries_max_;
  std::uint64_t bytes_max_;
  Index stored_;
  std::uint64_t stored_row_ = 0;
  CheckpointId last_id_;
  std::optional<InFlight> in_flight_;
  CheckpointId installation_;  // the last chunk, while it is in flight; otherwise 0
  // Applied since the last checkpoint began.
  std::uint64_t entries_ = 0;
  std::uint64_t bytes_ = 0;
  std::uint64_t removed_bytes_ = 0;
  std::uint64_t copied_bytes_ = 0;
  // The first checkpoint is due earlier by these amounts.
  std::uint64_t stagger_entries_;
  std::uint64_t stagger_bytes_;
  bool requested_ = false;
  // The changes collected for the next checkpoint, and the values of entries_ and bytes_ that they cover.
  std::vector<kv::Delta> deltas_;
  std::uint64_t row_bytes_ = 0;
  std::uint64_t taken_entries_ = 0;
  std::uint64_t taken_bytes_ = 0;
  std::uint64_t free_bytes_ = std::numeric_limits<std::uint64_t>::max();  // on the disk
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_CHECKPOINTS_H_
