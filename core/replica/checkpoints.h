// When a replica writes to state.db, and what is under way there: checkpoints of what it has
// applied, and parts of a snapshot that it receives. All have numbers of one row.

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
  // state.db holds everything up to `stored`. A checkpoint is due once `entries_max` entries or
  // `bytes_max` bytes were applied since the last one began, or as many as may fill a good part of
  // the disk's room. The first one of a process comes earlier, by another part of that for each member: all apply the
  // same, and would write at the same time ever after.
  Checkpoints(NodeId self, Index stored, std::uint64_t entries_max, std::uint64_t bytes_max);

  // The entry has added so many bytes, and compaction has removed so many.
  void EntryApplied(std::size_t bytes, std::uint64_t removed_bytes = 0);

  void DiskHas(const DiskSpace& space) { room_ = space.free_bytes + space.state_free_bytes; }

  // One is due as soon as anything was applied since the last.
  void Request() { requested_ = true; }

  // Begins a checkpoint of what `machine` has applied, if one is due and nothing is in its way. On
  // a disk that `is_short` of space one is always due: what is deleted frees nothing there before.
  // Else takes some of what has changed out of `machine`: all at once would keep requests waiting.
  std::optional<Checkpoint> Begin(kv::Machine& machine, bool is_short);
  // Takes the changed rows of keys out of `machine` if they are `rows_max` or more, also in the middle of an entry.
  void TakeKeyRows(kv::Machine& machine, std::uint64_t rows_max);

  // The checkpoint with this id is durable. False if that says nothing new.
  bool Stored(CheckpointId id);

  // Numbers a part of a snapshot. With the last one an installation begins, beside which there are
  // no checkpoints, until PartStored() or Installed().
  ReceivedPart Receive(raft::SnapshotPart part);
  void PartStored(CheckpointId id);

  // state.db now holds a snapshot up to `applied`, and no checkpoint is under way any more.
  void Installed(Index applied);

  // What state.db durably holds, and the last row of a key in it.
  Index stored() const { return stored_; }
  std::uint64_t stored_row() const { return stored_row_; }
  bool is_requested() const { return requested_; }
  bool is_installing() const { return installation_ != CheckpointId(); }
  // What was applied while the checkpoint in flight is written. It stays in memory.
  std::uint64_t backlog_bytes() const { return under_way_ ? bytes_ : 0; }

  // What room there will be once state.db holds all that is applied.
  DiskSpace WithoutBacklog(DiskSpace space) const;

 private:
  struct UnderWay {
    CheckpointId id;
    Index index;
    std::uint64_t bytes = 0;  // applied since the one before
    std::uint64_t row = 0;
  };

  void Take(kv::Machine& machine);
  void StartCounting();

  std::uint64_t entries_max_;
  std::uint64_t bytes_max_;
  Index stored_;
  std::uint64_t stored_row_ = 0;
  CheckpointId last_id_;
  std::optional<UnderWay> under_way_;
  CheckpointId installation_;  // under way; 0 if none is
  // Applied since the last checkpoint began.
  std::uint64_t entries_ = 0;
  std::uint64_t bytes_ = 0;
  std::uint64_t removed_bytes_ = 0;
  // By which the next checkpoint comes earlier.
  std::uint64_t entries_ahead_;
  std::uint64_t bytes_ahead_;
  bool requested_ = false;
  // What has changed since, up to the entry and the byte with these numbers.
  std::vector<kv::Delta> deltas_;
  std::uint64_t taken_entries_ = 0;
  std::uint64_t taken_bytes_ = 0;
  std::uint64_t room_ = std::numeric_limits<std::uint64_t>::max();  // on the disk, in bytes
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_CHECKPOINTS_H_
