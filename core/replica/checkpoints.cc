#include "core/replica/checkpoints.h"

#include <algorithm>
#include <utility>

#include "core/base/buggify.h"

namespace lockstep {
namespace {

// The changes of a checkpoint are collected in about this many batches.
constexpr std::uint64_t kPieces = 32;

// Each entry may change a page of state.db, which is written to its write-ahead log and then to the file. A checkpoint
// is due before that could need 1 / kFreeSpaceDivisor of the free space.
constexpr std::uint64_t kPageBytes = 4096;
constexpr std::uint64_t kRoomShare = 8;

// The first checkpoints of the members are spread over this many points of the interval.
constexpr std::uint64_t kSteps = 4;
std::uint64_t AheadOf(NodeId self, std::uint64_t max) {
  return max / kSteps * (self.value % kSteps);
}

}  // namespace

Checkpoints::Checkpoints(NodeId self, Index stored, std::uint64_t entries_max,
                         std::uint64_t bytes_max)
    : entries_max_(entries_max),
      bytes_max_(bytes_max),
      stored_(stored),
      entries_ahead_(AheadOf(self, entries_max)),
      bytes_ahead_(AheadOf(self, bytes_max)) {}

void Checkpoints::EntryApplied(std::size_t bytes, std::uint64_t removed_bytes) {
  removed_bytes_ += removed_bytes;
  ++entries_;
  bytes_ += bytes;
}

std::optional<Checkpoint> Checkpoints::Begin(kv::Machine& machine, bool is_short) {
  const bool is_due = entries_ + entries_ahead_ >= entries_max_ ||
                      bytes_ + bytes_ahead_ >= bytes_max_ || removed_bytes_ >= 2 * bytes_max_ ||
                      kPageBytes * entries_ + bytes_ >= room_ / kRoomShare ||
                      ((requested_ || is_short) && entries_ > 0);
  if (entries_ == 0 || installation_ != CheckpointId() || !machine.CanBeStored() ||
      machine.is_applying()) {
    return std::nullopt;
  }
  if (under_way_ || !(is_due || Buggify(BuggifyPoint::kEarlyCheckpoint))) {
    if (entries_ - taken_entries_ > entries_max_ / kPieces ||
        bytes_ - taken_bytes_ > bytes_max_ / kPieces) {
      Take(machine);
    }
    return std::nullopt;
  }
  Take(machine);
  last_id_ = last_id_.Next();
  under_way_ =
      UnderWay{last_id_, machine.applied_index(), bytes_, machine.store().history().delta_id()};
  requested_ = false;
  Checkpoint checkpoint{.id = last_id_, .deltas = std::move(deltas_)};
  StartCounting();
  return checkpoint;
}

void Checkpoints::Take(kv::Machine& machine) {
  deltas_.push_back(machine.TakeDelta());
  taken_entries_ = entries_;
  taken_bytes_ = bytes_;
}

void Checkpoints::TakeKeyRows(kv::Machine& machine, std::uint64_t rows_max) {
  if (machine.store().history().untaken_rows() >= rows_max) {
    deltas_.push_back(machine.TakeKeyRows());
  }
}

void Checkpoints::StartCounting() {
  entries_ = 0;
  bytes_ = 0;
  removed_bytes_ = 0;
  entries_ahead_ = 0;
  bytes_ahead_ = 0;
  deltas_.clear();
  taken_entries_ = 0;
  taken_bytes_ = 0;
}

bool Checkpoints::Stored(CheckpointId id) {
  if (!under_way_ || under_way_->id != id) {
    return false;
  }
  stored_ = under_way_->index;
  stored_row_ = under_way_->row;
  under_way_.reset();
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
  under_way_.reset();
  StartCounting();
}

DiskSpace Checkpoints::WithoutBacklog(DiskSpace space) const {
  const std::uint64_t backlog = bytes_ + (under_way_ ? under_way_->bytes : 0);
  const std::uint64_t reused = std::min(backlog, space.state_free_bytes);
  space.state_free_bytes -= reused;
  space.free_bytes -= std::min(backlog - reused, space.free_bytes);
  return space;
}

}  // namespace lockstep
