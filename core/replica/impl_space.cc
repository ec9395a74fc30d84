// Reports a shortage of disk space or of memory for the index, and frees space.

#include <algorithm>
#include <cstdint>
#include <string>

#include "core/replica/impl.h"

namespace lockstep {

void Replica::Impl::MeasureSpace(DiskSpace space, Instant now) {
  const bool was_short = reserve_.is_short();
  const bool log_was_short = reserve_.log_is_short();
  disk_ = space;
  checkpoints_.SetDiskSpace(space);
  // The index grows in blocks, so it may cross its limit. That begins no shortage while writes can wait for an erasure.
  const std::uint64_t max = config_.index_bytes_max;
  const std::uint64_t index_bytes = memory_.has_limit() && footprint_.HasErasableHistory()
                                        ? std::min(footprint_.LastingIndexBytes(), max - 1)
                                        : footprint_.LastingIndexBytes();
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
             std::to_string(footprint_.IndexBytes()) + " of the " +
             std::to_string(config_.index_bytes_max) + " that memory-bytes-max allows it");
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

void Replica::Impl::ReportShortage() {
  if (disk_) {
    MeasureSpace(*disk_, node_.now());
  }
}

void Replica::Impl::EraseHistory() {
  if (!machine_.store().history().is_sweeping()) {
    CompactIfDue(/*lacks_space=*/true);
  } else if (applied() == node_.log().last_index()) {
    Tick(node_.now());  // each entry erases some
  }
}

}  // namespace lockstep
