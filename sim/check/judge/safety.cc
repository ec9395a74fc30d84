#include "sim/check/judge/safety.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/base/fail.h"
#include "sim/check/model/majorities.h"

namespace lockstep::sim {
namespace {

// A compacted entry counts as held, because a checkpoint covers it.
bool LogHolds(const LogShadow& log, Index index, Term term) {
  return index <= log.base().index || log.TermAt(index) == term;
}

template <class... Words>
[[noreturn]] void FailNotDurable(const raft::Message& message, const Words&... words) {
  Fail("durable-before-send", {when::Sent(message.from), when::Stored(message.from)}, message.from,
       words...);
}

void CheckAcknowledgement(const raft::Message& message, Index match, const LogShadow& durable,
                          Index checkpoint) {
  if (durable.hard_state().current_term < message.term) {
    FailNotDurable(message, "acknowledged index ", match, " to node ", message.to, " in term ",
                   message.term, ", but its disk has only term ",
                   durable.hard_state().current_term);
  }
  const Index held = std::max(durable.last_index(), checkpoint);
  if (match > held) {
    FailNotDurable(message, "acknowledged index ", match, " to node ", message.to, " in term ",
                   message.term, ", but its disk has entries only up to index ", held);
  }
}

// Describes the fields in which `summary` differs from `other`, which has the same index.
std::string DescribeSummaryDifference(const kv::Summary& summary, const kv::Summary& other) {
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
    Fail("election-safety", {when::Led(leader->second, term), when::Led(node, term)}, node,
         "became leader of term ", term, ", but node ", leader->second,
         " had already been elected in that term");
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
  std::vector<Evidence> evidence = {when::Led(node, term)};
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    if (voted({i + 1})) {
      evidence.push_back(when::Voted({i + 1}, term));
    }
  }
  Fail("vote-durability", evidence, node, "became leader of term ", term, ", but only ", lacks,
       " had stored a vote for it, which is no majority");
}

void ElectionSafety::HardStateDurable(NodeId node, const raft::HardState& state) {
  Voter& voter = nodes_[node.value - 1];
  const auto fail = [&](const auto&... words) {
    Fail("vote-durability",
         {when::Voted(node), when::Voted(node, state.current_term), when::Stored(node)}, node,
         words...);
  };
  if (state.current_term < voter.durable.current_term) {
    fail("has term ", state.current_term, " on disk, but had already stored term ",
         voter.durable.current_term);
  }
  const auto vote = voter.votes.find(state.current_term);
  if (vote != voter.votes.end() && vote->second != state.voted_for &&
      !voter.lost_votes.contains(state.current_term)) {
    fail(state.voted_for == NodeId() ? "has no vote on disk"
                                     : Sentence("voted for node ", state.voted_for),
         " in term ", state.current_term, ", but had already voted for node ", vote->second,
         " in that term");
  }
  voter.durable = state;
  if (state.voted_for != NodeId()) {
    voter.votes[state.current_term] = state.voted_for;
    voter.lost_votes.erase(state.current_term);
  }
}

void ElectionSafety::Reverted(NodeId node, const raft::HardState& state) {
  Voter& voter = nodes_[node.value - 1];
  voter.durable = state;
  for (auto vote = voter.votes.lower_bound(state.current_term); vote != voter.votes.end(); ++vote) {
    voter.lost_votes.insert(vote->first);
  }
}

void LogMatching::Appended(NodeId node, const LogShadow& log, Index first) {
  for (Index index = first; index <= log.last_index(); index = index.Next()) {
    const ShadowEntry& appended = *log.At(index);
    const Term term = appended.entry.term;
    const Term previous = *log.TermAt(index.Previous());
    std::vector<Seen>& seen = seen_[index];
    const auto same =
        std::ranges::find_if(seen, [&](const Seen& other) { return other.term == term; });
    if (same == seen.end()) {
      seen.push_back({term, previous, appended.hash, node});
      continue;
    }
    const auto fail = [&](const auto&... words) {
      Fail("log-matching", {when::Appended(node, index), when::Appended(same->node, index, term)},
           node, "appended index ", index, " of term ", term, words...);
    };
    if (same->hash != appended.hash) {
      fail(", but node ", same->node, " had appended different contents at that index and term");
    }
    if (same->previous_term != previous) {
      fail(" after an entry of term ", previous, ", but node ", same->node,
           " had appended it after an entry of term ", same->previous_term);
    }
  }
}

void CheckLeaderIsComplete(NodeId node, Term term, const LogShadow& log,
                           const CanonicalLog& canonical) {
  // Late votes may elect a leader after another has committed in a later term. It may lack those entries.
  const Index last = canonical.LastCommittedIn(term);
  // Given Log Matching, the last entry stands for all before it.
  if (!LogHolds(log, last, canonical.TermAt(last))) {
    Fail("leader-completeness",
         {when::Led(node, term), when::Committed(canonical.FirstToCommit(last), last)}, node,
         "became leader of term ", term, ", but its log lacks the committed entry at index ", last,
         " of term ", canonical.TermAt(last));
  }
}

void CheckCommitIsOnAQuorum(NodeId node, bool leads, Term term, Index before,
                            const CanonicalLog& canonical, const raft::Membership& membership,
                            const std::vector<const LogShadow*>& durable) {
  const Index last = canonical.last_index();
  if (!leads) {
    Fail("commit-rule", {when::Committed(node, last)}, node, "was the first to commit index ", last,
         ", but is not the leader of term ", term);
  }
  if (canonical.TermAt(last) != term) {
    Fail("commit-rule",
         {when::Committed(node, last), when::Led(node, term),
          when::Appended(node, last, canonical.TermAt(last))},
         node, "committed index ", last, " of term ", canonical.TermAt(last),
         " by counting replicas, but may do so only for entries of its own term ", term);
  }
  for (Index index = before.Next(); index <= last; index = index.Next()) {
    const auto holds = [&](NodeId voter) {
      return LogHolds(*durable.at(voter.value - 1), index, canonical.TermAt(index));
    };
    if (const std::string lacks = LacksMajority(membership, holds); !lacks.empty()) {
      std::vector<Evidence> evidence = {when::Committed(node, index)};
      for (std::size_t i = 0; i < durable.size(); ++i) {
        if (membership.IsVoter({i + 1}) && !holds({i + 1})) {
          evidence.push_back(when::Stored({i + 1}));
        }
      }
      Fail("commit-rule", evidence, node, "committed index ", index, ", but only ", lacks,
           " had stored it, which is no majority");
    }
  }
}

void CheckDurableBeforeSend(const raft::Message& message, const LogShadow& durable,
                            Index checkpoint) {
  if (const auto* vote = std::get_if<raft::RequestVoteReply>(&message.body)) {
    const raft::HardState promised{message.term, message.to};
    // A later term on disk keeps the promise too: no vote can be given in the earlier one.
    if (vote->granted && !vote->pre_vote && durable.hard_state() != promised &&
        durable.hard_state().current_term <= message.term) {
      FailNotDurable(message, "granted its vote to node ", message.to, " in term ", message.term,
                     ", but its disk has term ", durable.hard_state().current_term, " and ",
                     durable.hard_state().voted_for == NodeId()
                         ? "no vote"
                         : absl::StrCat("a vote for node ", durable.hard_state().voted_for.value));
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
                    Sentence("node ", leader, ", the leader of term ", term, ", counted index ",
                             entry.index, " of term ", entry.term, " as stored on node ", follower,
                             ", but that entry is not on the disk of node ", follower),
                    {when::Led(leader, term), when::Stored(follower)});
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
  // A follower that is in a later term now may have responded earlier.
  if (round > 0 && (term_ < term || (term_ == term && round_ < round))) {
    throw Violation(
        "follower-progress",
        Sentence("node ", leader, ", the leader of term ", term, ", counted heartbeat round ",
                 round, " as acknowledged by node ", follower,
                 ", but the latest round that this node received is ", round_, " of term ", term_),
        {when::Led(leader, term)});
  }
}

void Digests::Applied(NodeId node, const kv::Summary& summary) {
  const Index index = summary.applied_index;
  std::optional<Seen>& seen = seen_[index];
  if (!seen.has_value()) {
    seen = Seen{node, summary};
  } else if (seen->summary != summary) {
    Fail("replica-digest",
         {when::Applied(node, summary.applied_index),
          when::Applied(seen->node, summary.applied_index)},
         node, "applied index ", index, " with ", DescribeSummaryDifference(summary, seen->summary),
         ", but node ", seen->node, " applied it with ",
         DescribeSummaryDifference(seen->summary, summary));
  }
}

}  // namespace lockstep::sim
