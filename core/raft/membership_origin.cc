#include "core/raft/membership_origin.h"

#include <algorithm>
#include <variant>

namespace lockstep::raft {
namespace {

std::string Text(std::uint64_t number) { return std::to_string(number); }

// Only a leader sends these, but for the last, which only it may answer with.
bool IsOfLeader(const Body& body) {
  return std::holds_alternative<AppendEntries>(body) ||
         std::holds_alternative<InstallSnapshot>(body) || std::holds_alternative<TimeoutNow>(body);
}

// Whether this log has another entry at `position`, which is committed here. Whoever has led since
// has the same.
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

std::string OtherEntry(Index index) {
  return "its log has a different entry at index " + Text(index.value);
}

}  // namespace

bool HoldsNoCommand(const Log& log) {
  if (log.base().index != Index()) {
    return false;
  }
  for (Index index = log.first_index(); index <= log.last_index(); index = index.Next()) {
    if (log.At(index).kind == EntryKind::kCommand) {
      return false;
    }
  }
  return true;
}

std::optional<Membership> WithOriginAndRules(const Membership& committed, Incarnation incarnation,
                                             std::uint32_t rules) {
  if (incarnation == Incarnation() || rules < kRulesWithOrigin) {
    return std::nullopt;
  }
  if (committed.origin != Origin() && committed.rules >= std::min(rules, kRulesKnown)) {
    return std::nullopt;  // a leader asks at every step: do not copy the members
  }
  Membership next = committed;
  next.rules = std::max(committed.rules, std::min(rules, kRulesKnown));
  if (committed.origin == Origin()) {
    next.origin = committed.proposed_origin;
    next.proposed_origin = next.origin == Origin() ? Origin{incarnation.value} : Origin();
  }
  return next == committed ? std::nullopt : std::optional(std::move(next));
}

std::string WhyNotFounded(const MembershipHistory& history, const Log& log) {
  const Membership& membership = history.latest().membership;
  for (const auto& [id, stranger] : history.claims().strangers()) {
    if (stranger.says_so && membership.Find(id) != nullptr && membership.IsPlain() &&
        HoldsNoCommand(log)) {
      return "node " + Text(id.value) +
             " of this node's peer list already belongs to a cluster, so no second one is "
             "bootstrapped";
    }
  }
  return "";
}

std::string OtherByOrigin(const OwnCluster& own, const Message& message) {
  const Origin origin = own.history.latest().membership.origin;
  if (origin == Origin() || message.origin == Origin() || origin == message.origin) {
    return "";
  }
  return "its cluster has the origin " + Text(message.origin.value) + ", and this one " +
         Text(origin.value) +
         ": they were bootstrapped separately, or restored from different snapshots or with "
         "different options";
}

std::string OtherBySigns(const OwnCluster& own, const Message& message) {
  const bool is_known = message.from < own.history.latest().membership.next_id;
  if (!is_known && own.history.IsOnlyVoter(own.self)) {
    // Whoever was added since was added with its vote.
    return "this cluster has no such node, and no voter but node " + Text(own.self.value);
  }
  const bool leads = IsOfLeader(message.body);
  if (leads && message.term == own.term && own.leader != NodeId() && own.leader != message.from) {
    return "it is leader in term " + Text(message.term.value) + ", and so is node " +
           Text(own.leader.value);
  }
  const auto* vote = std::get_if<RequestVote>(&message.body);
  if (LacksOrigin(own, message)) {
    // Who is elected later has the entry that brought the origin, and so has who joins later.
    if ((leads && message.term > own.origin_since) ||
        (vote != nullptr && (!is_known || vote->last_log.term > own.origin_since))) {
      return "it does not know its cluster's origin, and this cluster has the origin " +
             Text(own.history.latest().membership.origin.value);
    }
  }
  return "";
}

std::string OtherByLog(const OwnCluster& own, const Message& message) {
  if (message.term < own.term) {
    return "";  // what a leader of the past had need not have been committed
  }
  if (const auto* snapshot = std::get_if<InstallSnapshot>(&message.body)) {
    const LogPosition position = snapshot->part.last_included;
    return Contradicts(own, position) ? OtherEntry(position.index) : "";
  }
  if (const auto* read = std::get_if<ReadIndexReply>(&message.body)) {
    // A read index is that of an entry of the leader's own term (§6.4).
    return Contradicts(own, LogPosition{read->read_index, message.term})
               ? OtherEntry(read->read_index)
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
    return OtherEntry(previous.index);
  }
  for (const Entry& entry : append->entries) {
    if (Contradicts(own, entry)) {
      return OtherEntry(entry.index);
    }
    if (GoesBackInTime(own.log, previous, entry)) {
      return OtherEntry(entry.index.Previous());
    }
  }
  return "";
}

bool MayBeStranger(const OwnCluster& own, const Message& message) {
  const Membership& latest = own.history.latest().membership;
  const Member* sender = latest.Find(message.from);
  const bool is_told_by_origin = latest.origin != Origin() && message.origin != Origin();
  return !is_told_by_origin && message.incarnation != Incarnation() && sender != nullptr &&
         sender->incarnation == Incarnation();
}

bool LacksOrigin(const OwnCluster& own, const Message& message) {
  const Member* member = own.history.At(own.commit_index).membership.Find(message.from);
  if (message.term == own.term && member != nullptr && member->incarnation != Incarnation() &&
      member->incarnation == message.incarnation) {
    return false;  // the member itself, before its leader had written the origin: it comes late
  }
  return message.origin == Origin() &&
         own.history.At(own.commit_index).membership.origin != Origin() &&
         (IsOfLeader(message.body) || std::holds_alternative<RequestVote>(message.body) ||
          std::holds_alternative<Refused>(message.body));
}

}  // namespace lockstep::raft
