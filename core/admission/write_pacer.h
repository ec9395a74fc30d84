// Spreads writes over the checkpoint in flight. Without it, writes that are faster than checkpoints would run freely
// until the backlog reaches its limit, and then all wait for seconds.
//
// A sixteenth of the limit is admitted at once, and the rest at three quarters of the speed of the last checkpoint. The
// checkpoints of a saturated node thus converge to a quarter of the limit, and follow each other without a gap.

#ifndef LOCKSTEP_CORE_ADMISSION_WRITE_PACER_H_
#define LOCKSTEP_CORE_ADMISSION_WRITE_PACER_H_

#include <algorithm>
#include <cstdint>

#include "core/types.h"

namespace lockstep {

class WritePacer {
 public:
  // Pacing ends `duration_max` after a checkpoint began, so that a stalled one reaches the limit and is detected.
  WritePacer(std::uint64_t backlog_bytes_max, Duration duration_max)
      : burst_bytes_(backlog_bytes_max / 16), duration_max_(duration_max) {}

  void CheckpointBegan(std::uint64_t bytes, Instant now) {
    began_ = now;
    bytes_ = bytes;
  }

  void CheckpointStored(Instant now) {
    // The duration of a small checkpoint is that of its syncs.
    last_bytes_ = bytes_ >= 2 * burst_bytes_ ? bytes_ : 0;
    last_duration_ = std::min(now - began_, duration_max_);
  }

  // Returns the time from which more writes are admitted, given the current backlog.
  Instant AdmitsAt(std::uint64_t backlog_bytes) const {
    if (backlog_bytes <= burst_bytes_ || last_bytes_ == 0) {
      return {};
    }
    const auto permille = static_cast<std::int64_t>(
        std::min<std::uint64_t>((backlog_bytes - burst_bytes_) * 1333 / last_bytes_, 100'000));
    return began_ + std::min(last_duration_ / 1000 * permille, duration_max_);
  }

  // Like AdmitsAt(), for a follower's acknowledgements. It has some slack, since the leader paces the same writes.
  Instant AcknowledgesAt(std::uint64_t backlog_bytes) const {
    return AdmitsAt(backlog_bytes - std::min(backlog_bytes, 2 * burst_bytes_));
  }

 private:
  std::uint64_t burst_bytes_;
  Duration duration_max_;
  Instant began_;
  std::uint64_t bytes_ = 0;
  std::uint64_t last_bytes_ = 0;  // 0 if the speed is unknown
  Duration last_duration_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_WRITE_PACER_H_
