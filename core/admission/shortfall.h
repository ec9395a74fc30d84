// Turns measurements of the real heap into the ledger's shortfall: the memory that its estimates have missed.
//
// An estimate may trail its allocation for a moment, so a shortfall counts only once two consecutive measurements show
// it. It ends with the first that does not. Requests are refused instead of delayed only for the part that has lasted.

#ifndef LOCKSTEP_CORE_ADMISSION_SHORTFALL_H_
#define LOCKSTEP_CORE_ADMISSION_SHORTFALL_H_

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/admission/ledger.h"
#include "core/types.h"

namespace lockstep {

class ShortfallTracker {
 public:
  // A shortfall is lasting after one or two such periods.
  static constexpr Duration kPeriod = Seconds(5);

  // `ledger` must outlive this.
  explicit ShortfallTracker(MemoryLedger* ledger) : ledger_(*ledger) {}

  // Calls `measure_heap` for the bytes that are allocated, and updates the ledger. Returns whether they exceed the
  // estimates. The next call should then follow soon, even if the process is idle.
  bool Measure(const auto& measure_heap, Instant now) {
    // Other threads reserve and release meanwhile.
    const std::uint64_t used_before = ledger_.Used();
    const std::uint64_t heap = measure_heap();
    const std::uint64_t explained =
        std::max(used_before, ledger_.Used()) + ledger_.budget().uncounted_heap;
    const std::uint64_t missed = heap - std::min(heap, explained);

    lowest_in_period_ = std::min(lowest_in_period_, missed);
    lasting_ = std::min(lasting_, missed);
    if (now >= period_end_) {
      lasting_ = std::exchange(lowest_in_period_, missed);
      period_end_ = now + kPeriod;
    }
    ledger_.SetShortfall(std::min(std::exchange(last_, missed), missed), lasting_);
    return missed > 0;
  }

 private:
  MemoryLedger& ledger_;
  std::uint64_t last_ = 0;
  std::uint64_t lowest_in_period_ = 0;
  std::uint64_t lasting_ = 0;
  Instant period_end_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_SHORTFALL_H_
