#include "core/replica/checkpoints.h"

#include <algorithm>
#include <utility>

#include "core/base/buggify.h"
#include "core/kv/format/tombstones.h"

namespace lockstep {
namespace {

// The changes of a checkpoint are collected in about this many batches.
constexpr std::uint64_t kDeltaBatches = 32;

// Each entry may change a page of state.db, which is written to its write-ahead log and then to the file. A checkpoint
// is due before that could need 1 / kFreeSpaceDivisor of the free space.
constexpr std::uint64_t kPageBytes = 4096;
constexpr std::uint64_t kFreeSpaceDivisor = 8;

// The first checkpoints of the members are spread over this many points of the interval.
constexpr std::uint64_t kStaggerSteps = 4;
std::uint64_t StaggerOf(NodeId self, std::uint64_t max) {
  return max / kStaggerSteps * (self.value % kStaggerSteps);
}

}  // namespace

Checkpoints::Checkpoints(NodeId self, Index stored, std::uint64_t entries_max,
                         std::uint64_t bytes_max)
    : entries_max_(entries_max),
      bytes_max_(bytes_max),
      stored_(stored),
      stagger_entries_(StaggerOf(self, entries_max)),
      stagger_bytes_(StaggerOf(self, bytes_max)) {}

void Checkpoints::EntryApplied(std::size_t bytes, std::uint64_t removed_bytes) {
  removed_bytes_ += removed_bytes;
  ++entries_;
  bytes_ += bytes;
}

// Until a checkpoint removes them, compacted values count as in use, and their space is not reused.
void Checkpoints::SweepEnded() { requested_ = requested_ || removed_bytes_ >= bytes_max_ / 8; }

std::optional<Checkpoint> Checkpoints::Begin(kv::Machine& machine, bool is_short) {
  const bool is_due = entries_ + stagger_entries_ >= entries_max_ ||
                      bytes_ + stagger_bytes_ >= bytes_max_ || removed_bytes_ >= 2 * bytes_max_ ||
                      kPageBytes * entries_ + bytes_ >= free_bytes_ / kFreeSpaceDivisor ||
                      ((requested_ || is_short) && entries_ > 0);
  if (entries_ == 0 || installation_ != CheckpointId() || !machine.CanBeStored() ||
      machine.is_applying()) {
    return std::nullopt;
  }
  if (in_flight_ || !(is_due || Buggify(BuggifyPoint::kEarlyCheckpoint))) {
    if (entries_ - taken_entries_ > entries_max_ / kDeltaBatches ||
        bytes_ - taken_bytes_ > bytes_max_ / kDeltaBatches) {
      CollectDelta(machine);
    }
    return std::nullopt;
  }
  CollectDelta(machine);
  last_id_ = last_id_.Next();
  in_flight_ = InFlight{last_id_,      machine.applied_index(),
                        bytes_,        machine.store().history().delta_id(),
                        copied_bytes_, row_bytes_};
  requested_ = false;
  Checkpoint checkpoint{.id = last_id_, .deltas = std::move(deltas_)};
  ResetCounters();
  return checkpoint;
}

void Checkpoints::Keep(kv::Delta delta) {
  // With the allocations, a value's slot in the cache, and the copies that joining the deltas makes.
  constexpr std::uint64_t kItemBytes = 96;
  row_bytes_ += kItemBytes * (delta.values.size() + delta.removed.size() / 2);
  for (const auto* rows : {&delta.added, &delta.changed}) {
    for (const kv::Row& row : *rows) {
      row_bytes_ += kItemBytes + row.content.size();
    }
  }
  for (const kv::PackedTombstones& packed : delta.tombstones) {
    row_bytes_ += sizeof(delta) + packed.keys.size();
  }
  deltas_.push_back(std::move(delta));
}

void Checkpoints::CollectDelta(kv::Machine& machine) {
  Keep(machine.TakeDelta());
  taken_entries_ = entries_;
  taken_bytes_ = bytes_;
}

void Checkpoints::TakeKeyRows(kv::Machine& machine, std::uint64_t rows_max, bool packs) {
  if (machine.store().history().untaken_rows() >= rows_max) {
    kv::Delta delta = machine.TakeKeyRows();
    if (packs) {
      kv::PackTombstones(delta);
    }
    Keep(std::move(delta));
  }
}

void Checkpoints::ResetCounters() {
  entries_ = 0;
  bytes_ = 0;
  removed_bytes_ = 0;
  copied_bytes_ = 0;
  stagger_entries_ = 0;
  stagger_bytes_ = 0;
  deltas_.clear();
  row_bytes_ = 0;
  taken_entries_ = 0;
  taken_bytes_ = 0;
}

bool Checkpoints::Stored(CheckpointId id) {
  if (!in_flight_ || in_flight_->id != id) {
    return false;
  }
  stored_ = in_flight_->index;
  stored_row_ = in_flight_->row;
  in_flight_.reset();
  return true;
}

ReceivedPart Checkpoints::Receive(raft::SnapshotPart part) {
  last_id_ = last_id_.Next();
  if (part.next == 0) {
    installation_ = last_id_;
  }
  return {last_id_, std::move(part)};
}

void Checkpoints::PartStored(CheckpointId id) {
  if (id == installation_) {
    installation_ = {};
  }
}

void Checkpoints::Installed(Index applied) {
  stored_ = applied;
  in_flight_.reset();
  ResetCounters();
}

DiskSpace Checkpoints::WithoutBacklog(DiskSpace space) const {
  const std::uint64_t backlog = bytes_ + (in_flight_ ? in_flight_->bytes : 0);
  const std::uint64_t reused = std::min(backlog, space.state_free_bytes);
  space.state_free_bytes -= reused;
  space.free_bytes -= std::min(backlog - reused, space.free_bytes);
  return space;
}

}  // namespace lockstep
