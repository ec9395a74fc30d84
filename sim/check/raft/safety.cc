#include "sim/check/raft/safety.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/check/model/majorities.h"

namespace lockstep::sim {
namespace {

// What a log has compacted away it holds in a checkpoint.
bool Holds(const LogShadow& log, Index index, Term term) {
  return index <= log.base().index || log.TermAt(index) == term;
}

[[noreturn]] void FailPromise(const raft::Message& message, const std::string& what) {
  throw Violation("durable-before-send", absl::StrCat("node ", message.from.value, " ", what),
                  {{.kind = Evidence::Kind::kSent, .node = message.from},
                   {.kind = Evidence::Kind::kStored, .node = message.from}});
}

void CheckAcknowledgement(const raft::Message& message, Index match, const LogShadow& durable,
                          Index checkpoint) {
  if (durable.hard_state().current_term < message.term) {
    FailPromise(message,
                absl::StrCat("acknowledged index ", match.value, " to node ", message.to.value,
                             " in term ", message.term.value, ", but its disk has only term ",
                             durable.hard_state().current_term.value));
  }
  const Index held = std::max(durable.last_index(), checkpoint);
  if (match > held) {
    FailPromise(message, absl::StrCat("acknowledged index ", match.value, " to node ",
                                      message.to.value, " in term ", message.term.value,
                                      ", but its disk has entries only up to index ", held.value));
  }
}

// What distinguishes `summary` from another one of the same index.
std::string Distinction(const kv::Summary& summary, const kv::Summary& other) {
  if (summary.digest != other.digest) {
    return absl::StrCat("digest ", absl::Hex(summary.digest));
  }
  return absl::StrCat("term ", summary.applied_term.value, ", revision ", summary.revision.value,
                      " and cluster time ", summary.time.value, " ns");
}

}  // namespace

void ElectionSafety::Elected(NodeId node, Term term, const raft::Membership& membership) {
  const auto [leader, is_new] = leaders_.emplace(term, node);
  if (leader->second != node) {
    throw Violation(
        "election-safety",
        absl::StrCat("node ", node.value, " became leader of term ", term.value, ", but node ",
                     leader->second.value, " had already been elected in that term"),
        {{.kind = Evidence::Kind::kLed, .node = leader->second, .term = term},
         {.kind = Evidence::Kind::kLed, .node = node, .term = term}});
  }
  if (!is_new) {
    return;
  }
  const auto voted = [&](NodeId voter) {
    const auto& votes = nodes_.at(voter.value - 1).votes;
    const auto vote = votes.find(term);
    return vote != votes.end() && vote->second == node;
  };
  const std::string lacks = LacksMajority(membership, voted);
  if (lacks.empty()) {
    return;
  }
  std::vector<Evidence> evidence = {{.kind = Evidence::Kind::kLed, .node = node, .term = term}};
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    if (voted({i + 1})) {
      evidence.push_back({.kind = Evidence::Kind::kVoted, .node = {i + 1}, .term = term});
    }
  }
  throw Violation(
      "vote-durability",
      absl::StrCat("node ", node.value, " became leader of term ", term.value, ", but only ", lacks,
                   " had stored a vote for it, which is no majority"),
      evidence);
}

void ElectionSafety::HardStateDurable(NodeId node, const raft::HardState& state) {
  Voter& voter = nodes_[node.value - 1];
  const auto fail = [&](const std::string& what) {
    throw Violation("vote-durability", "node " + std::to_string(node.value) + " " + what,
                    {{.kind = Evidence::Kind::kVoted, .node = node},
                     {.kind = Evidence::Kind::kVoted, .node = node, .term = state.current_term},
                     {.kind = Evidence::Kind::kStored, .node = node}});
  };
  if (state.current_term < voter.durable.current_term) {
    fail(absl::StrCat("has term ", state.current_term.value,
                      " on disk, but had already stored term ", voter.durable.current_term.value));
  }
  const auto vote = voter.votes.find(state.current_term);
  if (vote != voter.votes.end() && vote->second != state.voted_for) {
    fail(absl::StrCat(state.voted_for == NodeId()
                          ? "has no vote on disk"
                          : "voted for node " + std::to_string(state.voted_for.value),
                      " in term ", state.current_term.value, ", but had already voted for node ",
                      vote->second.value, " in that term"));
  }
  voter.durable = state;
  if (state.voted_for != NodeId()) {
    voter.votes.emplace(state.current_term, state.voted_for);
  }
}

void LogMatching::Appended(NodeId node, const LogShadow& log, Index first) {
  const auto fail = [&](Index index, const std::string& what, NodeId other = {}) {
    std::vector<Evidence> evidence = {
        {.kind = Evidence::Kind::kAppended, .node = node, .index = index}};
    if (other != NodeId()) {
      evidence.push_back({.kind = Evidence::Kind::kAppended,
                          .node = other,
                          .term = log.At(index)->entry.term,
                          .index = index});
    }
    throw Violation("log-matching",
                    absl::StrCat("node ", node.value, " appended index ", index.value, " of term ",
                                 log.At(index)->entry.term.value, what),
                    evidence);
  };
  if (seen_.size() <= log.last_index().value) {
    seen_.resize(log.last_index().value + 1);
  }
  for (Index index = first; index <= log.last_index(); index = index.Next()) {
    const ShadowEntry& appended = *log.At(index);
    const Term term = appended.entry.term;
    const std::optional<Term> previous = log.TermAt(index.Previous());
    if (!previous.has_value()) {
      fail(index, absl::StrCat(", but its log has no entry at index ", index.Previous().value));
    }
    std::vector<Seen>& seen = seen_[index.value];
    const auto same = std::find_if(seen.begin(), seen.end(),
                                   [&](const Seen& other) { return other.term == term; });
    if (same == seen.end()) {
      seen.push_back({term, *previous, appended.hash, node});
      continue;
    }
    if (same->hash != appended.hash) {
      fail(index,
           absl::StrCat(", but node ", same->node.value,
                        " had appended different contents at that index and term"),
           same->node);
    }
    if (same->previous_term != *previous) {
      fail(
          index,
          absl::StrCat(" after an entry of term ", previous->value, ", but node ", same->node.value,
                       " had appended it after an entry of term ", same->previous_term.value),
          same->node);
    }
  }
}

void CheckLeaderIsComplete(NodeId node, Term term, const LogShadow& log,
                           const CanonicalLog& canonical) {
  // Late votes may elect a leader after another has committed in a later term. It need not know.
  const Index last = canonical.LastCommittedIn(term);
  // Given Log Matching, the last entry stands for all before it.
  if (!Holds(log, last, canonical.TermAt(last))) {
    throw Violation("leader-completeness",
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
        "commit-rule",
        absl::StrCat("node ", node.value, " was the first to commit index ",
                     canonical.last_index().value, ", but is not the leader of term ", term.value),
        {{.kind = Evidence::Kind::kCommitted, .node = node, .index = canonical.last_index()}});
  }
  if (canonical.TermAt(canonical.last_index()) != term) {
    throw Violation(
        "commit-rule",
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
      throw Violation("commit-rule",
                      absl::StrCat("node ", node.value, " committed index ", index.value,
                                   ", but only ", lacks, " had stored it, which is no majority"),
                      evidence);
    }
  }
}

void CheckPromise(const raft::Message& message, const LogShadow& durable, Index checkpoint) {
  if (const auto* vote = std::get_if<raft::RequestVoteReply>(&message.body)) {
    const raft::HardState promised{message.term, message.to};
    // A later term on disk keeps the promise too: no vote can be given in the earlier one.
    if (vote->granted && !vote->pre_vote && durable.hard_state() != promised &&
        durable.hard_state().current_term <= message.term) {
      FailPromise(message, absl::StrCat("granted its vote to node ", message.to.value, " in term ",
                                        message.term.value, ", but its disk has term ",
                                        durable.hard_state().current_term.value, " and ",
                                        durable.hard_state().voted_for == NodeId()
                                            ? "no vote"
                                            : absl::StrCat("a vote for node ",
                                                           durable.hard_state().voted_for.value)));
    }
  } else if (const auto* append = std::get_if<raft::AppendEntriesReply>(&message.body)) {
    if (append->success) {
      CheckAcknowledgement(message, append->match, durable, checkpoint);
    }
  } else if (const auto* snapshot = std::get_if<raft::InstallSnapshotReply>(&message.body)) {
    CheckAcknowledgement(message, snapshot->match, durable, checkpoint);
  }
}

void CheckAcknowledged(NodeId leader, Term term, NodeId follower, raft::LogPosition entry,
                       const LogShadow& durable, Index checkpoint) {
  const bool follows = durable.hard_state().current_term <= term;
  const bool held = entry.index <= std::max(durable.base().index, checkpoint) ||
                    durable.TermAt(entry.index) == entry.term;
  if (follows && !held) {
    throw Violation("follower-progress",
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
          "follower-progress",
          absl::StrCat(
              "node ", id.value, " lowered the match index of node ", follower.value, " from ",
              match.value, " to ", progress->match_index().value,
              " at a configuration change, but a match index must not decrease within term ",
              term_.value),
          {{.kind = Evidence::Kind::kLed, .node = id, .term = term_}});
    }
  }
}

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
        "follower-progress",
        absl::StrCat("node ", leader.value, ", the leader of term ", term.value,
                     ", counted heartbeat round ", round, " as acknowledged by node ",
                     follower.value, ", but the latest round that this node received is ", round_,
                     " of term ", term_.value),
        {{.kind = Evidence::Kind::kLed, .node = leader, .term = term}});
  }
}

void Digests::Applied(NodeId node, const kv::Summary& summary) {
  const std::uint64_t index = summary.applied_index.value;
  if (seen_.size() <= index) {
    seen_.resize(index + 1);
  }
  std::optional<Seen>& seen = seen_[index];
  if (!seen.has_value()) {
    seen = Seen{node, summary};
  } else if (seen->summary != summary) {
    throw Violation(
        "replica-digest",
        absl::StrCat("node ", node.value, " applied index ", index, " with ",
                     Distinction(summary, seen->summary), ", but node ", seen->node.value,
                     " applied it with ", Distinction(seen->summary, summary)),
        {{.kind = Evidence::Kind::kApplied, .node = node, .index = summary.applied_index},
         {.kind = Evidence::Kind::kApplied, .node = seen->node, .index = summary.applied_index}});
  }
}

}  // namespace lockstep::sim
