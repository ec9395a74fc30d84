#include "sim/oracles/check_quorum.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/oracles/majorities.h"

namespace lockstep::sim {

void CheckQuorum::Leads(Term term, const raft::Membership& membership) {
  if (term != term_) {
    term_ = term;
    heard_.clear();
  }
  const auto hears = [&](NodeId voter) {
    return voter == node_ ||
           now_ < heard_.try_emplace(voter, now_).first->second + election_timeout_;
  };
  if (const std::string lacks = LacksMajority(membership, hears); !lacks.empty()) {
    throw Violation("leaders are heard",
                    absl::StrCat("node ", node_.value, " still leads term ", term.value,
                                 ", but must step down because it heard from only ", lacks,
                                 " in the last ", election_timeout_.ns / 1000, " us"),
                    {{.kind = Evidence::Kind::kLed, .node = node_, .term = term}});
  }
}

}  // namespace lockstep::sim
