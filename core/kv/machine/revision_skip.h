// Chooses the revision at which a cluster continues when clients may have seen revisions that it lacks: after a
// restore, a recovery, a promotion or an import.
//
// Such a cluster cannot know how far its predecessors came, nor whether the same data was restored before. So the
// revision comes from the wall clock, which runs ahead of every cluster that averages fewer than kRevisionsPerSecond.
// A wrong clock can put it below a predecessor's. IsOfAnotherHistory() recognizes the watches that come from there.

#ifndef LOCKSTEP_CORE_KV_MACHINE_REVISION_SKIP_H_
#define LOCKSTEP_CORE_KV_MACHINE_REVISION_SKIP_H_

#include <cstdint>
#include <optional>

#include "core/types.h"

namespace lockstep::kv {

inline constexpr std::uint64_t kRevisionsPerSecond = 40'000;
// What is skipped at least if the clock is of no use. No skip ends below this revision.
inline constexpr std::uint64_t kRevisionsSkipped = 100'000'000'000;

struct SkipSource {
  Duration unix_time = {};
  std::uint64_t random = 0;  // replaces a time that is certainly wrong
};

// Returns the time since 2025, or nullopt if the clock is certainly wrong.
std::optional<Duration> SkipClockAt(Duration unix_time);

// Returns the revision to continue at, for data that ends at `last`. It is above `last`, unless revisions are used up.
// REQUIRES: last <= kRevisionMax.
Revision RevisionAfterSkip(Revision last, const SkipSource& source);

// Whether a watch that starts at `start` must have learned that revision from another cluster. Only a cluster that has
// skipped revisions has reason to assume that.
bool IsOfAnotherHistory(Revision start, Revision current, Revision compacted);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_REVISION_SKIP_H_
