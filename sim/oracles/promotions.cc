#include "sim/oracles/promotions.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void Promotions::Leads(Instant now, Index last) {
  now_ = std::max(now_, now);
  if (ends_.empty() || ends_.back().last != last) {
    ends_.push_back({now_, last});
  }
  while (ends_.size() > 1 && ends_[1].at + lag_max_ <= now_) {
    ends_.pop_front();
  }
}

void Promotions::MadeVoter(NodeId learner, Index match, Instant now) const {
  if (ends_.empty() || std::max(now_, now) < ends_.front().at + lag_max_ ||
      match >= ends_.front().last) {
    return;
  }
  throw Violation("new voters are ready",
                  absl::StrCat("node ", node_.value, " promoted node ", learner.value,
                               " to voter at match index ", match.value,
                               ", but the leader's log had reached index ",
                               ends_.front().last.value, " two election timeouts earlier"),
                  {{.kind = Evidence::Kind::kSent, .node = node_}});
}

}  // namespace lockstep::sim
