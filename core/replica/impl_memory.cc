// Keeps a replica's data within its memory and its disk.

#include <algorithm>
#include <cstdint>
#include <string>

#include "core/replica/impl.h"

namespace lockstep {
namespace {

// Ports end the calls that hold lent memory after a second. Should one fail to, its client must not stop the member.
constexpr Duration kLentMemoryTimeout = Seconds(3);

// Whether much of the index is history that can be erased now. See LastingIndexBytes() for the newest revision.
bool HasErasableHistory(const kv::Machine& machine, std::uint64_t index_bytes_max) {
  const kv::History& history = machine.store().history();
  const std::uint64_t past = history.version_count() - history.size();
  return history.bytes() / (history.version_count() + 1) * past >= index_bytes_max / 16 &&
         (history.is_sweeping() || history.compacted() != machine.revision());
}

}  // namespace

void Replica::Impl::MeasureSpace(DiskSpace space, Instant now) {
  const bool was_short = reserve_.is_short();
  const bool log_was_short = reserve_.log_is_short();
  disk_ = space;
  checkpoints_.SetDiskSpace(space);
  // The index grows in blocks, so it may cross its limit. That begins no shortage while writes can wait for an erasure.
  const std::uint64_t max = config_.index_bytes_max;
  const std::uint64_t index_bytes = memory_.has_limit() && HasErasableHistory(machine_, max)
                                        ? std::min(LastingIndexBytes(), max - 1)
                                        : LastingIndexBytes();
  reserve_.Measured(checkpoints_.WithoutBacklog(space),
                    node_.log().last_index().value - node_.log().base().index.value,
                    node_.log().bytes(), machine_.store().history().live_bytes(), index_bytes);
  maintenance_.DiskMeasured(space.free_bytes, reserve_.disk_is_short(), node_.now());
  if (reserve_.is_short() != was_short) {
    Emit(was_short ? Event::Kind::kHasSpace : Event::Kind::kShortOfSpace, applied(),
         (space.log_free_bytes
              ? std::to_string(*space.log_free_bytes) + " bytes are free in wal-dir; "
              : "") +
             std::to_string(space.free_bytes) + " bytes are free, and " +
             std::to_string(space.state_free_bytes) + " in state.db; the data takes " +
             std::to_string(machine_.store().history().live_bytes()) + ", and its index " +
             std::to_string(IndexBytes()) + " of the " + std::to_string(config_.index_bytes_max) +
             " that memory-bytes-max allows it");
  }
  // Spilled entries take at most half of the free space, less the reserve.
  const std::uint64_t unused = space.free_bytes / 2 + node_.spilled().bytes() / 2;
  const kv::History& history = machine_.store().history();
  node_.SetSpillSpace(unused - std::min(unused, config_.disk_reserve_bytes),
                      history.live_bytes() + history.past_bytes());
  using Shortage = raft::Shortage;
  node_.SetShortage(reserve_.disk_is_short() ? Shortage::kDisk
                    : reserve_.is_short()    ? Shortage::kQuota
                                             : Shortage::kNone,
                    now);
  if (reserve_.log_is_short() || log_was_short) {
    node_.CheckpointCovers(checkpoints_.stored(), reserve_.log_is_short());
  }
}

bool Replica::Impl::PutsOutrunApplying() {
  return growth_.PendingOfOwnTerm(node_, applied()) > budget().pending_growth;
}

Replica::Impl::Fit Replica::Impl::FitsIndex(std::uint64_t bytes) {
  const std::uint64_t pending = growth_.Pending(node_, applied());
  const std::uint64_t used = IndexBytes();
  const std::uint64_t max = config_.index_bytes_max;
  if (max == 0 || used + pending + bytes <= max) {
    return Fit::kYes;
  }
  if (pending != 0 || EraseHistory()) {
    return Fit::kUnknown;
  }
  if (LastingIndexBytes() >= max) {
    if (disk_) {
      MeasureSpace(*disk_, node_.now());  // reports the shortage
    }
    return Fit::kNo;
  }
  // One command may cross the limit a little, or the index would never count as full.
  return std::min(used, max) + bytes <= max + budget().index_overshoot ? Fit::kYes : Fit::kNo;
}

bool Replica::Impl::EraseHistory() {
  if (!HasErasableHistory(machine_, config_.index_bytes_max)) {
    return false;
  }
  if (!machine_.store().history().is_sweeping()) {
    CompactIfDue(/*lacks_space=*/true);
  } else if (applied() == node_.log().last_index()) {
    Tick(node_.now());  // each entry erases some
  }
  return applied() < node_.log().last_index();
}

void Replica::Impl::CountMemory() {
  data_memory_.Resize(
      std::max(IndexBytes(), std::min(BytesOfBothIndexes(), config_.index_bytes_max)));
  raft_memory_.Resize(BufferBytes() + machine_.cache().bytes());
  // The responses of writes are returned only after their entries are applied.
  if (!memory_.IsOverdrawn() || memory_.LentToResponses() <= reads_.ReservedForWrites()) {
    lent_memory_deadline_.reset();
  } else if (!lent_memory_deadline_) {
    lent_memory_deadline_ = node_.now() + kLentMemoryTimeout;
  }
}

std::uint64_t Replica::Impl::BufferBytes() const {
  constexpr std::uint64_t kEntryBytes = 128;
  const raft::Log& log = node_.log();
  // The backlog has its own copy of small values.
  return log.bytes() + kEntryBytes * (log.last_index().value - log.base().index.value) +
         std::max(checkpoints_.backlog_bytes(), checkpoints_.copied_bytes()) +
         checkpoints_.row_bytes() + checkpoints_.row_bytes_in_flight();
}

std::uint64_t Replica::Impl::CacheBytesMax() const {
  if (!memory_.has_limit()) {
    return config_.cache_bytes;
  }
  if (checkpoints_.is_installing()) {
    return 0;
  }
  // The cache may borrow half of what the data leaves unused.
  const std::uint64_t share = budget().data;
  const std::uint64_t unused = share - std::min(share, data_memory_.bytes());
  const std::uint64_t minimum = memory_.Minimum(MemoryAccount::kRaft);
  const std::uint64_t own = std::min(budget().cache, minimum - std::min(minimum, BufferBytes()));
  // It is also the first to give way.
  return std::min(config_.cache_bytes,
                  memory_.is_short() ? own - std::min(own, memory_.Excess()) : own + unused / 2);
}

}  // namespace lockstep
