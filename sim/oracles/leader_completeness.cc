#include "sim/oracles/leader_completeness.h"

#include <cstddef>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/oracles/majorities.h"

namespace lockstep::sim {
namespace {

// What a log has compacted away it holds in a checkpoint.
bool Holds(const LogShadow& log, Index index, Term term) {
  return index <= log.base().index || log.TermAt(index) == term;
}

}  // namespace

void CheckLeaderIsComplete(NodeId node, Term term, const LogShadow& log,
                           const CanonicalLog& canonical) {
  // Late votes may elect a leader after another has committed in a later term. It need not know.
  const Index last = canonical.LastCommittedIn(term);
  // Given Log Matching, the last entry stands for all before it.
  if (!Holds(log, last, canonical.TermAt(last))) {
    throw Violation("leader completeness",
                    absl::StrCat("node ", node.value, " became leader of term ", term.value,
                                 ", but its log lacks the committed entry at index ", last.value,
                                 " of term ", canonical.TermAt(last).value),
                    {{.kind = Evidence::Kind::kLed, .node = node, .term = term},
                     {.kind = Evidence::Kind::kCommitted,
                      .node = canonical.FirstToCommit(last),
                      .index = last}});
  }
}

void CheckCommitIsOnAQuorum(NodeId node, bool leads, Term term, Index before,
                            const CanonicalLog& canonical, const raft::Membership& membership,
                            const std::vector<const LogShadow*>& durable) {
  if (!leads) {
    throw Violation(
        "only leaders commit",
        absl::StrCat("node ", node.value, " was the first to commit index ",
                     canonical.last_index().value, ", but is not the leader of term ", term.value),
        {{.kind = Evidence::Kind::kCommitted, .node = node, .index = canonical.last_index()}});
  }
  if (canonical.TermAt(canonical.last_index()) != term) {
    throw Violation(
        "commit rule",
        absl::StrCat("node ", node.value, " committed index ", canonical.last_index().value,
                     " of term ", canonical.TermAt(canonical.last_index()).value,
                     " by counting replicas, but may do so only for entries of its own term ",
                     term.value),
        {{.kind = Evidence::Kind::kCommitted, .node = node, .index = canonical.last_index()},
         {.kind = Evidence::Kind::kLed, .node = node, .term = term},
         {.kind = Evidence::Kind::kAppended,
          .node = node,
          .term = canonical.TermAt(canonical.last_index()),
          .index = canonical.last_index()}});
  }
  for (Index index = before.Next(); index <= canonical.last_index(); index = index.Next()) {
    const auto holds = [&](NodeId voter) {
      return Holds(*durable.at(voter.value - 1), index, canonical.TermAt(index));
    };
    if (const std::string lacks = LacksMajority(membership, holds); !lacks.empty()) {
      std::vector<Evidence> evidence = {
          {.kind = Evidence::Kind::kCommitted, .node = node, .index = index}};
      for (std::size_t i = 0; i < durable.size(); ++i) {
        if (membership.IsVoter({i + 1}) && !holds({i + 1})) {
          evidence.push_back({.kind = Evidence::Kind::kStored, .node = {i + 1}});
        }
      }
      throw Violation("committed entries are durable",
                      absl::StrCat("node ", node.value, " committed index ", index.value,
                                   ", but only ", lacks, " had stored it, which is no majority"),
                      evidence);
    }
  }
}

}  // namespace lockstep::sim
