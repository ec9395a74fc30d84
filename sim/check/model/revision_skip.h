// The rule of "Skipped revisions" in docs/data-model.md.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_REVISION_SKIP_H_
#define LOCKSTEP_SIM_CHECK_MODEL_REVISION_SKIP_H_

#include <cstdint>
#include <string>

#include "core/types.h"
#include "sim/base/fail.h"

namespace lockstep::sim {

inline constexpr Duration kUnixTimeOf2025 = Seconds(1'735'689'600);

// Returns "" if data that ends at `last` may continue at `next`, by a wall clock between the Unix times `earliest`
// and `latest`. Otherwise describes the skip.
inline std::string WhySkipIsWrong(Revision last, Revision next, Duration earliest,
                                  Duration latest) {
  constexpr std::uint64_t kSkipped = 100'000'000'000;
  const auto by_clock = [](Duration time) {
    const auto ticks = static_cast<std::uint64_t>((time - kUnixTimeOf2025).ns / 25'000);
    return Revision{time < kUnixTimeOf2025 ? 0 : kSkipped + ticks};
  };
  const Duration end = kUnixTimeOf2025 + Seconds(std::int64_t{40} * 365 * 24 * 3600);
  const bool follows_clock =
      earliest < end && by_clock(earliest) <= next && next <= by_clock(latest);
  const bool may_ignore_clock = latest >= end || by_clock(earliest) <= last;
  if (next > last &&
      (follows_clock || (may_ignore_clock && (next.value - last.value) / kSkipped == 1))) {
    return "";
  }
  return Sentence("skips from revision ", last, " to ", next, ", but the clock gives one from ",
                  by_clock(earliest), " to ", by_clock(latest),
                  may_ignore_clock ? ", or is of no use" : "");
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_REVISION_SKIP_H_
