#include "sim/oracles/campaign_rule.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void CampaignRule::Campaigns() const {
  if (heard_.has_value() && latest_ < heard_->now + heard_->patience) {
    throw Violation(
        "nobody campaigns too early",
        absl::StrCat("node ", node_.value, " campaigned ", (latest_ - heard_->now).ns / 1000,
                     " us after it heard from a leader or voted, but must wait ",
                     heard_->patience.ns / 1000, " us"),
        {{.kind = Evidence::Kind::kSent, .node = node_},
         {.kind = Evidence::Kind::kVoted, .node = node_}});
  }
}

void CampaignRule::Asked(Term asked, Term current, bool transfer) const {
  const bool hears = heard_.has_value() && now_ < heard_->latest + election_timeout_;
  if ((!hears || transfer) && current < asked) {
    throw Violation(
        "candidates are heard",
        absl::StrCat(
            "node ", node_.value, " stayed in term ", current.value,
            " after a vote request for term ", asked.value, ", but must adopt that term because ",
            transfer ? "the request is for a leadership transfer" : "it hears from no leader"),
        {{.kind = Evidence::Kind::kVoted, .node = node_}});
  }
}

}  // namespace lockstep::sim
