#include "sim/oracles/acknowledgements.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void CheckAcknowledged(NodeId leader, Term term, NodeId follower, raft::LogPosition entry,
                       const LogShadow& durable, Index checkpoint) {
  const bool follows = durable.hard_state().current_term <= term;
  const bool held = entry.index <= std::max(durable.base().index, checkpoint) ||
                    durable.TermAt(entry.index) == entry.term;
  if (follows && !held) {
    throw Violation("leaders count what is stored",
                    absl::StrCat("node ", leader.value, ", the leader of term ", term.value,
                                 ", counted index ", entry.index.value, " of term ",
                                 entry.term.value, " as stored on node ", follower.value,
                                 ", but that entry is not on the disk of node ", follower.value),
                    {{.kind = Evidence::Kind::kLed, .node = leader, .term = term},
                     {.kind = Evidence::Kind::kStored, .node = follower}});
  }
}

void Matches::Heard(Term term, NodeId follower, Index match) {
  if (term != term_) {
    term_ = term;
    matches_.clear();
  }
  matches_[follower] = match;
}

void Matches::Configured(const raft::Node& leader) const {
  if (leader.current_term() != term_) {
    return;
  }
  for (const auto& [follower, match] : matches_) {
    const raft::Progress* progress = leader.progress(follower);
    if (progress != nullptr && progress->match_index() < match) {
      const NodeId id = leader.config().id;
      throw Violation(
          "leaders count what is stored",
          absl::StrCat(
              "node ", id.value, " lowered the match index of node ", follower.value, " from ",
              match.value, " to ", progress->match_index().value,
              " at a configuration change, but a match index must not decrease within term ",
              term_.value),
          {{.kind = Evidence::Kind::kLed, .node = id, .term = term_}});
    }
  }
}

}  // namespace lockstep::sim
