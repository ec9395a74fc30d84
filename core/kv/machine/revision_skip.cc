#include "core/kv/machine/revision_skip.h"

#include <algorithm>
#include <optional>

#include "core/kv/format/tables.h"

namespace lockstep::kv {
namespace {

// The clock is believed from 2025 until 2065.
constexpr std::int64_t kSkipEpochSeconds = 1'735'689'600;
constexpr std::int64_t kSkipSpanSeconds = std::int64_t{40} * 365 * 24 * 3600;
static_assert(kRevisionsSkipped + std::uint64_t{kSkipSpanSeconds} * kRevisionsPerSecond <
              kAdvanceRevisionMax.value / 4 * 3);

// A client may be ahead of a member that lags, or may wait for a revision on purpose.
constexpr std::uint64_t kWatchLeadMax = 100'000;

std::optional<std::uint64_t> RevisionOfClock(Duration unix_time) {
  const std::optional<Duration> time = SkipClockAt(unix_time);
  if (!time) return std::nullopt;
  return kRevisionsSkipped +
         static_cast<std::uint64_t>(time->ns) / (1'000'000'000 / kRevisionsPerSecond);
}

}  // namespace

std::optional<Duration> SkipClockAt(Duration unix_time) {
  const bool is_believed = unix_time >= Seconds(kSkipEpochSeconds) &&
                           unix_time < Seconds(kSkipEpochSeconds + kSkipSpanSeconds);
  return is_believed ? std::optional(unix_time - Seconds(kSkipEpochSeconds)) : std::nullopt;
}

Revision RevisionAfterSkip(Revision last, const SkipSource& source) {
  const std::optional<std::uint64_t> clock = RevisionOfClock(source.unix_time);
  if (clock && *clock > last.value) {
    return {*clock};
  }
  // This clock is behind, or an earlier one was ahead. Two skips from the same data must still differ.
  const std::uint64_t skipped =
      kRevisionsSkipped + clock.value_or(source.random) % kRevisionsSkipped;
  return {last.value + std::min(skipped, (kRevisionMax - last.value) / 2)};
}

bool IsOfAnotherHistory(Revision start, Revision current, Revision compacted) {
  return compacted.value >= kRevisionsSkipped && start.value > current.value + kWatchLeadMax;
}

}  // namespace lockstep::kv
