#include "sim/oracles/rounds.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void HeardRounds::Heard(Term term, std::uint64_t round) {
  if (term > term_) {
    term_ = term;
    round_ = round;
  } else if (term == term_) {
    round_ = std::max(round_, round);
  }
}

void HeardRounds::CheckCounted(NodeId leader, Term term, NodeId follower,
                               std::uint64_t round) const {
  // One that follows another by now may have answered before.
  if (round > 0 && (term_ < term || (term_ == term && round_ < round))) {
    throw Violation(
        "rounds are heard",
        absl::StrCat("node ", leader.value, ", the leader of term ", term.value,
                     ", counted heartbeat round ", round, " as acknowledged by node ",
                     follower.value, ", but the latest round that this node received is ", round_,
                     " of term ", term_.value),
        {{.kind = Evidence::Kind::kLed, .node = leader, .term = term}});
  }
}

}  // namespace lockstep::sim
