#include "core/raft/cluster_version.h"

#include <algorithm>
#include <utility>

#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// Whether no leader has written a configuration yet. Members that agreed on their first configuration know each
// other's incarnations and may never need another: their cluster is new until it is used.
bool IsBootstrapping(const Node& node) {
  if (node.membership().index != Index() || node.config().incarnation == Incarnation()) {
    return false;
  }
  const Member* self = node.membership().membership.Find(node.config().id);
  return self == nullptr || self->incarnation == Incarnation() || HoldsNoCommand(node.log());
}

// Returns the highest version that all members support. With `skip_absent`, members that have never taken part in the
// cluster do not count. Nobody is asked about kOldestServedVersion: a member that lacks it is refused.
std::uint32_t CommonVersion(const Node& node, bool skip_absent) {
  const Membership& latest = node.membership().membership;
  std::uint32_t common = kRulesKnown;
  for (const auto& [id, member] : latest.members) {
    const std::optional<std::uint32_t> known = node.claims().RulesOf(id, node.current_term());
    const bool is_absent = !known && (member.incarnation == Incarnation() || IsBootstrapping(node));
    if (id != node.config().id && !(is_absent && skip_absent)) {
      common = std::min(common, known.value_or(0));
    }
  }
  return std::max({common, latest.rules, kOldestServedVersion});
}

}  // namespace

std::optional<Membership> WithOriginAndVersion(const Membership& committed, Incarnation incarnation,
                                               std::uint32_t rules) {
  if (incarnation == Incarnation()) {
    return std::nullopt;
  }
  if (committed.origin != Origin() && committed.rules >= std::min(rules, kRulesKnown)) {
    return std::nullopt;  // called at every step: do not copy the members
  }
  Membership next = committed;
  next.rules = std::max(committed.rules, std::min(rules, kRulesKnown));
  if (committed.origin == Origin()) {
    next.origin = committed.proposed_origin;
    next.proposed_origin = next.origin == Origin() ? Origin{incarnation.value} : Origin();
  }
  return next == committed ? std::nullopt : std::optional(std::move(next));
}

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

bool AwaitsClusterVersion(const Node& node) {
  const Membership& latest = node.membership().membership;
  if (IsBootstrapping(node)) {
    return latest.rules < (node.role() == Role::kLeader ? CommonVersion(node, true) : kRulesKnown);
  }
  return latest.rules < kOldestServedVersion && node.config().incarnation != Incarnation();
}

std::optional<bool> SupportsClusterVersion(const Node& node, NodeId peer) {
  const Membership& latest = node.membership().membership;
  const Member* member = latest.Find(peer);
  if (node.claims().IsTooOld(peer)) {
    return false;
  }
  // A member with a recorded incarnation had reported its support before the version was raised beyond
  // kOldestServedVersion.
  if (latest.IsPlain() || member == nullptr || member->incarnation != Incarnation()) {
    return true;
  }
  const std::optional<std::uint32_t> known = node.claims().RulesOf(peer, node.current_term());
  return known ? std::optional(*known >= latest.rules) : std::nullopt;
}

std::optional<Membership> RecordVersionAndIncarnations(
    const Node& node, Instant elected, const std::map<NodeId, Incarnation>& first_heard) {
  // A running member reports its version within an election timeout. One that never started is not
  // waited for longer: if it turns out to be older, it is sent nothing.
  const std::uint32_t rules =
      CommonVersion(node, node.now() >= elected + node.config().election_timeout);
  if (node.AwaitsVersion() && rules < CommonVersion(node, true)) {
    // A member that is recorded before the version is, and then fails, would hold the version back.
    return std::nullopt;
  }
  std::optional<Membership> known =
      WithOriginAndVersion(node.membership().membership, node.config().incarnation, rules);
  for (const auto& [id, member] : node.membership().membership.members) {
    if (member.incarnation != Incarnation()) {
      continue;
    }
    const auto heard = first_heard.find(id);
    const Incarnation incarnation = id == node.config().id       ? node.config().incarnation
                                    : heard == first_heard.end() ? Incarnation()
                                                                 : heard->second;
    if (incarnation == Incarnation() || node.IsOutdated(id)) {
      continue;
    }
    if (!known) {
      known = node.membership().membership;
    }
    known->members.at(id).incarnation = incarnation;
  }
  return known;
}

bool RecordPeerVersion(const Node& node, const Message& message, MembershipClaims& claims) {
  const Membership& latest = node.membership().membership;
  const Member* sender = latest.Find(message.from);
  if (node.role() == Role::kLeader && sender != nullptr &&
      (latest.rules < kRulesKnown || latest.origin == Origin() ||
       sender->incarnation == Incarnation())) {
    claims.ToldRules(message.from, node.current_term(), message.rules_known);
  }
  // Another machine with a member's ID says nothing about that member.
  const bool is_other = sender != nullptr && sender->incarnation != Incarnation() &&
                        sender->incarnation != message.incarnation;
  return !is_other && claims.SetTooOld(message.from, message.rules_known < kOldestServedVersion);
}

}  // namespace lockstep::raft
