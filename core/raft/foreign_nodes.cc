#include "core/raft/foreign_nodes.h"

#include <algorithm>
#include <variant>

#include "core/raft/cluster_version.h"
#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// What the receiver of a message knows about its cluster.
struct OwnCluster {
  NodeId self;
  const MembershipHistory& history;
  const Log& log;
  Index commit_index;
  Term term;
  NodeId leader;  // in `term`; 0 if unknown
  Term origin_since;
};

bool IsFromLeader(const Body& body) {
  return std::holds_alternative<AppendEntries>(body) ||
         std::holds_alternative<InstallSnapshot>(body) || std::holds_alternative<TimeoutNow>(body);
}

// Whether this node has committed a different entry at `position`. Every later leader has that entry.
bool Contradicts(const OwnCluster& own, LogPosition position) {
  if (position.index < own.log.base().index) {
    return position.term > own.log.base().term;  // compacted, but terms never decrease along a log
  }
  const std::optional<Term> term =
      position.index <= own.commit_index ? own.log.TermAt(position.index) : std::nullopt;
  return term && *term != position.term;
}

// An index and a term identify one entry (Log Matching, §3.5), committed or not. Members that were reverted to older
// files can repeat a term, but their entries then have other times.
bool HasOtherTime(const Log& log, LogPosition position, ClusterTime time) {
  return position.index >= log.first_index() && log.Holds(position) &&
         log.At(position.index).time != time;
}

bool Contradicts(const OwnCluster& own, const Entry& entry) {
  const LogPosition position{entry.index, entry.term};
  return Contradicts(own, position) || HasOtherTime(own.log, position, entry.time);
}

// Whether `entry` is older than the entry that it would follow in `log`. This needs no previous_time, which a leader
// omits for a compacted entry.
bool GoesBackInTime(const Log& log, LogPosition previous, const Entry& entry) {
  if (entry.index == log.first_index()) {
    return entry.time < log.base_time();
  }
  return entry.index > log.first_index() && entry.index == previous.index.Next() &&
         log.Holds(previous) && entry.time < log.At(previous.index).time;
}

std::string DescribeConflictAt(Index index) {
  return "its log has a different entry at index " + std::to_string(index.value);
}

// Whether `message` claims leadership, requests a vote or rejects this node, although the sender's log lacks the
// committed origin. It is stale, or comes from a cluster that is still bootstrapping, and can be dropped.
bool LacksOrigin(const OwnCluster& own, const Message& message) {
  const Member* member = own.history.At(own.commit_index).membership.Find(message.from);
  if (message.term == own.term && member != nullptr && member->incarnation != Incarnation() &&
      member->incarnation == message.incarnation) {
    return false;  // a delayed message from before the origin was written
  }
  return message.origin == Origin() &&
         own.history.At(own.commit_index).membership.origin != Origin() &&
         (IsFromLeader(message.body) || std::holds_alternative<RequestVote>(message.body) ||
          std::holds_alternative<Refused>(message.body));
}

// Whether neither an origin nor a recorded incarnation shows that the sender was ever in this cluster. A cluster
// regards every unused lower ID as removed, so such a sender's report of a removal must not stop this node.
bool MayBeForeign(const OwnCluster& own, const Message& message) {
  const Membership& latest = own.history.latest().membership;
  const Member* sender = latest.Find(message.from);
  const bool both_have_origin = latest.origin != Origin() && message.origin != Origin();
  return !both_have_origin && message.incarnation != Incarnation() && sender != nullptr &&
         sender->incarnation == Incarnation();
}

// The next three functions return why the sender is foreign, or "" if they find no proof.

std::string CompareOrigins(const OwnCluster& own, const Message& message) {
  const Origin origin = own.history.latest().membership.origin;
  if (origin == Origin() || message.origin == Origin() || origin == message.origin) {
    return "";
  }
  return "its cluster has the origin " + std::to_string(message.origin.value) + ", and this one " +
         std::to_string(origin.value) +
         ": they were bootstrapped separately, or restored from different snapshots or with "
         "different options";
}

// REQUIRES: the sender is not known to be removed, or to have another incarnation than its member.
std::string FindImpossibleClaim(const OwnCluster& own, const Message& message) {
  const bool is_known = message.from < own.history.latest().membership.next_id;
  if (!is_known && own.history.IsOnlyVoter(own.self)) {
    // No member can have been added without this node's vote.
    return "this cluster has no such node, and no voter but node " + std::to_string(own.self.value);
  }
  const bool leads = IsFromLeader(message.body);
  if (leads && message.term == own.term && own.leader != NodeId() && own.leader != message.from) {
    return "it is leader in term " + std::to_string(message.term.value) + ", and so is node " +
           std::to_string(own.leader.value);
  }
  const auto* vote = std::get_if<RequestVote>(&message.body);
  if (LacksOrigin(own, message)) {
    // A node that is elected or joins later has the entry with the origin.
    if ((leads && message.term > own.origin_since) ||
        (vote != nullptr && (!is_known || vote->last_log.term > own.origin_since))) {
      return "it does not know its cluster's origin, and this cluster has the origin " +
             std::to_string(own.history.latest().membership.origin.value);
    }
  }
  return "";
}

std::string CompareLogs(const OwnCluster& own, const Message& message) {
  if (message.term < own.term) {
    return "";  // an earlier leader's entries may never have been committed
  }
  if (const auto* snapshot = std::get_if<InstallSnapshot>(&message.body)) {
    const LogPosition position = snapshot->part.last_included;
    return Contradicts(own, position) ? DescribeConflictAt(position.index) : "";
  }
  if (const auto* read = std::get_if<ReadIndexReply>(&message.body)) {
    // A read index is that of an entry of the leader's own term (§6.4).
    return Contradicts(own, LogPosition{read->read_index, message.term})
               ? DescribeConflictAt(read->read_index)
               : "";
  }
  const auto* append = std::get_if<AppendEntries>(&message.body);
  if (append == nullptr) {
    return "";
  }
  const LogPosition previous = append->previous;
  const bool other_time = append->previous_time != ClusterTime() &&
                          HasOtherTime(own.log, previous, append->previous_time);
  if (previous.index != Index() && (other_time || Contradicts(own, previous))) {
    return DescribeConflictAt(previous.index);
  }
  for (const Entry& entry : append->entries) {
    if (Contradicts(own, entry)) {
      return DescribeConflictAt(entry.index);
    }
    if (GoesBackInTime(own.log, previous, entry)) {
      return DescribeConflictAt(entry.index.Previous());
    }
  }
  return "";
}

}  // namespace

std::string WhyBootstrapIsBlocked(const MembershipHistory& history, const Log& log) {
  const Membership& membership = history.latest().membership;
  for (const auto& [id, foreign] : history.claims().strangers()) {
    if (foreign.says_so && membership.Find(id) != nullptr && membership.IsPlain() &&
        HoldsNoCommand(log)) {
      return "node " + std::to_string(id.value) +
             " of this node's peer list already belongs to a cluster, so no second one is "
             "bootstrapped";
    }
  }
  return "";
}

bool AwaitsInitialMembers(const Node& node, const std::set<NodeId>& granted) {
  // A member whose incarnation is known has answered while the members agreed on their list.
  return node.config().unanimous_bootstrap && node.log().last_index() == Index() &&
         std::ranges::any_of(node.membership().membership.members, [&](const auto& each) {
           return each.second.voter && each.second.incarnation == Incarnation() &&
                  !granted.contains(each.first);
         });
}

ForeignNodeDetector::Verdict ForeignNodeDetector::Check(const Node& node,
                                                        MembershipHistory& history,
                                                        const Message& message) {
  MembershipClaims& claims = history.claims();
  const Member* sender = history.latest().membership.Find(message.from);
  // The commit index is not stored. Without this, another cluster's leader could replace a restarted node's whole log.
  const Index commit_index = std::max(node.commit_index(), history.implied_commit_index());
  const Membership& committed = history.At(commit_index).membership;
  if (origin_since_ == Term() && committed.origin != Origin()) {
    origin_since_ = node.current_term();
  }
  const OwnCluster own{.self = node.config().id,
                       .history = history,
                       .log = node.log(),
                       .commit_index = commit_index,
                       .term = node.current_term(),
                       .leader = node.leader(),
                       .origin_since = origin_since_};
  const auto refuse = [&](Refused::Reason reason) {
    // A refusal is never refused, or two nodes would exchange them for ever.
    return Verdict{.drop = true,
                   .refusal = std::holds_alternative<Refused>(message.body)
                                  ? std::nullopt
                                  : std::optional(reason)};
  };
  const auto* refused = std::get_if<Refused>(&message.body);
  const bool reports_conflict =
      refused != nullptr &&
      (refused->reason == Refused::Reason::kOtherCluster ||
       (refused->reason == Refused::Reason::kRemoved && MayBeForeign(own, message)));
  if (reports_conflict && refused->incarnation != node.config().incarnation) {
    return {.drop = true};  // addressed to an earlier node with this ID
  }
  bool is_permanent = false;
  std::string proof = CompareOrigins(own, message);
  if (proof.empty() && reports_conflict) {
    proof = "as it reports";
  }
  if (proof.empty()) {
    const auto has_other_incarnation = [&](const Member* member) {
      return member != nullptr && member->incarnation != Incarnation() &&
             member->incarnation != message.incarnation;
    };
    if (has_other_incarnation(committed.Find(message.from))) {
      return refuse(Refused::Reason::kOtherIncarnation);
    }
    if (committed.IsRemoved(message.from)) {
      return refuse(Refused::Reason::kRemoved);
    }
    // An incarnation that is not known to be committed may still be replaced, so the sender is not refused.
    if (has_other_incarnation(sender)) {
      return {.drop = true};
    }
    proof = FindImpossibleClaim(own, message);
    if (proof.empty()) {
      proof = CompareLogs(own, message);
      if (!proof.empty()) {
        conflicting_leader_ = message.from;
      }
      // Only a copy of a member's files has the same incarnation. The member itself must not be blocked.
      is_permanent = !proof.empty() && (sender == nullptr || sender->incarnation == Incarnation());
    }
  }
  const MembershipClaims::Stranger* known = claims.Find(message.from, message.incarnation);
  if (proof.empty() && known != nullptr && known->lasts) {
    proof = known->why;
  }
  if (proof.empty()) {
    claims.Heard(message.from, message.incarnation);
    return {.drop =
                LacksOrigin(own, message) ||
                // It could bootstrap a cluster with this node's vote.
                (std::holds_alternative<RequestVote>(message.body) && message.origin == Origin() &&
                 !WhyBootstrapIsBlocked(history, node.log()).empty())};
  }
  Verdict verdict = refuse(Refused::Reason::kOtherCluster);
  if (claims.Met(message.from,
                 {.incarnation = message.incarnation,
                  .origin = message.origin,
                  .why = proof,
                  .says_so = reports_conflict,
                  .lasts = is_permanent},
                 node.now())) {
    const std::string waits = WhyBootstrapIsBlocked(history, node.log());
    verdict.warning = "it belongs to another cluster of this name: " + proof +
                      (waits.empty() ? "" : "; " + waits);
  }
  return verdict;
}

bool IsOfThisCluster(const Message& message, const Node& node) {
  const Origin own = node.membership().membership.origin;
  const bool is_of_other_origin =
      own != Origin() && message.origin != Origin() && message.origin != own;
  return message.to == node.config().id && message.cluster == node.config().cluster &&
         !is_of_other_origin && message.rules_known >= kOldestServedVersion;
}

}  // namespace lockstep::raft
