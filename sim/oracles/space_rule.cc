#include "sim/oracles/space_rule.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/oracles/majorities.h"

namespace lockstep::sim {

bool AddsData(const kv::Transaction& transaction) {
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const kv::Operation& operation : *branch) {
      const auto* nested = std::get_if<kv::Nested>(&operation);
      if (std::holds_alternative<kv::Put>(operation) ||
          (nested != nullptr && AddsData(nested->transaction.front()))) {
        return true;
      }
    }
  }
  return false;
}

void SpaceRule::Told(const DiskSpace& space) {
  is_short_ = space.free_bytes + space.state_free_bytes < reserve_bytes_;
}

void SpaceRule::Heard(Term term, NodeId from, bool is_short) {
  if (term != term_) {
    term_ = term;
    others_.clear();
  }
  others_[from] = is_short;
}

void SpaceRule::TookData(Term term, const raft::Membership& membership) const {
  const auto has_space = [&](NodeId voter) {
    const auto found = others_.find(voter);
    return voter == node_ ? !is_short_ : term != term_ || found == others_.end() || !found->second;
  };
  const std::string lacks = LacksMajority(membership, has_space);
  if (is_short_ || !lacks.empty()) {
    throw Violation(
        "data is added where there is space",
        absl::StrCat("node ", node_.value, " accepted a command that adds data in term ",
                     term.value, ", but ",
                     is_short_ ? "its own disk is low on space"
                               : "only " + lacks + " have disk space, which is no majority"),
        {{.kind = Evidence::Kind::kLed, .node = node_, .term = term}});
  }
}

}  // namespace lockstep::sim
