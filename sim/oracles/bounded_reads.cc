#include "sim/oracles/bounded_reads.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void CommitTimes::Committed(SimTime now, Revision revision) {
  CORE_ASSERT(times_.empty() || (times_.back().first <= now && times_.back().second <= revision));
  if (times_.empty() || times_.back().second < revision) {
    times_.emplace_back(now, revision);
  }
}

Revision CommitTimes::Before(SimTime time) const {
  const auto not_before = std::lower_bound(
      times_.begin(), times_.end(), time,
      [](const auto& committed, SimTime wanted) { return committed.first < wanted; });
  return not_before == times_.begin() ? Revision{} : std::prev(not_before)->second;
}

bool CheckBoundedRead(NodeId node, const AskedRead& asked, Revision revision,
                      const ClockBounds& clocks) {
  if (revision >= asked.committed_at_age) {
    return false;
  }
  if (clocks.AgesHold(node)) {
    throw Violation("data is no older than allowed",
                    absl::StrCat("node ", node.value, " served a read with a maximum age of ",
                                 asked.read.max_age.ns / 1000, " us at revision ", revision.value,
                                 ", but revision ", asked.committed_at_age.value,
                                 " had been committed for longer than that"),
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
  return true;
}

}  // namespace lockstep::sim
