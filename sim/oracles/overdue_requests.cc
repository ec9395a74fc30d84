#include "sim/oracles/overdue_requests.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void OverdueRequests::Stopped() {
  by_index_.clear();
  index_.clear();
}

void OverdueRequests::Appended(RequestId request, Index index) {
  index_.emplace(request, index);
  by_index_.emplace(index, request);
}

void OverdueRequests::Answered(RequestId request) {
  const auto found = index_.find(request);
  if (found != index_.end()) {
    by_index_.erase({found->second, request});
    index_.erase(found);
  }
}

void OverdueRequests::Rested(NodeId node, Index applied) const {
  if (!by_index_.empty() && by_index_.begin()->first <= applied) {
    const Index index = by_index_.begin()->first;
    throw Violation(
        "nobody waits for what has happened",
        absl::StrCat("node ", node.value, " has applied index ", applied.value,
                     ", but has not responded to request ", by_index_.begin()->second.value,
                     ", which waits for index ", index.value),
        {{.kind = Evidence::Kind::kAppended, .node = node, .index = index},
         {.kind = Evidence::Kind::kApplied, .node = node, .index = applied}});
  }
}

}  // namespace lockstep::sim
