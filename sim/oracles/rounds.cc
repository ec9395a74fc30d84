#include "sim/oracles/rounds.h"

#include <algorithm>
#include <string>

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
    throw Violation("rounds are heard",
                    "node " + std::to_string(leader.value) + ", which leads term " +
                        std::to_string(term.value) + ", counts its round " + std::to_string(round) +
                        " as answered by node " + std::to_string(follower.value) +
                        ", which has not heard of it",
                    {{.kind = Evidence::Kind::kLed, .node = leader, .term = term}});
  }
}

}  // namespace lockstep::sim
