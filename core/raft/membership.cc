#include "core/raft/membership.h"

#include <set>

#include "core/assert.h"
#include "core/raft/membership.pb.h"

namespace lockstep::raft {
namespace {

constexpr std::uint32_t kPlainVersion = 1;
constexpr std::uint32_t kVersion = 2;  // with an origin or rules
constexpr std::uint32_t kFirstRules = 1;

std::string NodeText(NodeId id) { return "node " + std::to_string(id.value); }

std::string ProblemOf(NodeId id, const Member& member, const Membership& membership) {
  if (id == NodeId() || id >= membership.next_id) {
    return NodeText(id) + " is a member, and the next id is " +
           std::to_string(membership.next_id.value);
  }
  if (!member.voter && !member.outgoing && !member.learner) {
    return NodeText(id) + " is a member without being voter or learner";
  }
  if (member.voter && member.learner) {
    return NodeText(id) + " is both voter and learner";
  }
  if (member.promote && !member.learner) {
    return NodeText(id) + " is to be promoted but is not a learner";
  }
  if (member.replaces != NodeId() && (!member.promote || member.replaces == id)) {
    return NodeText(id) + " cannot replace " + NodeText(member.replaces);
  }
  if (member.peer_address.size() > kAddressBytesMax ||
      member.client_address.size() > kAddressBytesMax) {
    return "an address of " + NodeText(id) + " has more than " + std::to_string(kAddressBytesMax) +
           " bytes";
  }
  return {};
}

// Whether a member that has no vote gets one.
bool Promotes(const Membership& from, const std::vector<StandingChange>& changes) {
  return std::any_of(changes.begin(), changes.end(), [&](const StandingChange& change) {
    return change.standing == Standing::kVoter && !from.IsVoter(change.id);
  });
}

// Whoever becomes a voter in the place of a learner takes over whose place that was to take: a
// member that is replaced again and again before it votes must leave no voter behind.
std::vector<StandingChange> WithTakenOver(const Membership& from,
                                          std::vector<StandingChange> changes) {
  if (!Promotes(from, changes)) {
    return changes;
  }
  std::set<NodeId> named;
  for (const StandingChange& change : changes) {
    named.insert(change.id);
  }
  for (std::size_t i = 0; i < changes.size(); ++i) {
    const Member* leaving =
        changes[i].standing == Standing::kNone ? from.Find(changes[i].id) : nullptr;
    if (leaving != nullptr && from.Find(leaving->replaces) != nullptr &&
        named.insert(leaving->replaces).second) {
      changes.push_back({leaving->replaces, Standing::kNone});
    }
  }
  return changes;
}

// Whom a learner is to replace now that `gone` has left: whoever that was to replace, if anybody.
NodeId Successor(const Membership& from, const Membership& to, NodeId gone) {
  for (std::size_t i = 0; i < from.members.size() && to.Find(gone) == nullptr; ++i) {
    const Member* member = from.Find(gone);
    gone = member == nullptr ? NodeId() : member->replaces;
  }
  return to.Find(gone) == nullptr ? NodeId() : gone;
}

}  // namespace

Membership MembershipOf(const std::vector<NodeId>& voters) {
  Membership membership;
  for (const NodeId id : voters) {
    membership.members[id].voter = true;
    membership.next_id = std::max(membership.next_id, id.Next());
  }
  return membership;
}

std::string Validate(const Membership& membership) {
  if (membership.rules < kFirstRules || membership.rules > kRulesKnown) {
    return "cluster version " + std::to_string(membership.rules) +
           " is not supported by this release";
  }
  if (membership.members.size() > kMembersMax) {
    return std::to_string(membership.members.size()) + " members exceed the limit of " +
           std::to_string(kMembersMax);
  }
  bool has_voter = false;
  for (const auto& [id, member] : membership.members) {
    if (std::string problem = ProblemOf(id, member, membership); !problem.empty()) {
      return problem;
    }
    has_voter = has_voter || member.voter;
  }
  return has_voter ? std::string() : "there is no voter";
}

std::string ToText(const Membership& membership) {
  std::string text;
  const auto add = [&](const char* one, const char* many, auto&& belongs) {
    std::string ids;
    std::size_t count = 0;
    for (const auto& [id, member] : membership.members) {
      if (belongs(member)) {
        ids += " " + std::to_string(id.value);
        ++count;
      }
    }
    if (count > 0) {
      text += (text.empty() ? "" : ", ") + std::string(count == 1 ? one : many) + ids;
    }
  };
  add("voter", "voters", [](const Member& member) { return member.voter; });
  add("leaving voter", "leaving voters", [](const Member& member) { return member.outgoing; });
  add("learner", "learners", [](const Member& member) { return member.learner; });
  return text.empty() ? "nobody" : text;
}

std::variant<Membership, std::string> ChangeStandings(const Membership& from,
                                                      const std::vector<StandingChange>& asked) {
  if (from.IsJoint()) {
    return "a membership change is in progress: " + ToText(from);
  }
  const std::vector<StandingChange> changes = WithTakenOver(from, asked);
  Membership to = from;
  std::set<NodeId> seen;
  bool voters_change = false;
  for (const StandingChange& change : changes) {
    if (!seen.insert(change.id).second) {
      return NodeText(change.id) + " is named twice";
    }
    const auto found = to.members.find(change.id);
    if (found == to.members.end()) {
      return NodeText(change.id) + " is not a member";
    }
    Member& member = found->second;
    voters_change = voters_change || member.voter != (change.standing == Standing::kVoter);
    member.voter = change.standing == Standing::kVoter;
    member.learner = change.standing == Standing::kLearner;
    member.promote = false;
    member.replaces = {};
    if (change.standing == Standing::kNone && !from.members.at(change.id).voter) {
      to.members.erase(found);  // a learner leaves without further ado
    }
  }
  if (to == from) {
    return std::string("nothing would change");
  }
  if (std::ranges::none_of(to.members, [](const auto& each) { return each.second.voter; })) {
    return std::string("no voter would be left");
  }
  if (voters_change) {
    for (const auto& [id, member] : from.members) {
      if (member.voter) {
        to.members.at(id).outgoing = true;
      }
    }
  }
  const bool promotes = Promotes(from, changes);
  for (auto& [id, member] : to.members) {
    const NodeId replaced = member.replaces;
    const auto leaves = std::find_if(changes.begin(), changes.end(), [&](const auto& change) {
      return change.standing == Standing::kNone && change.id == replaced;
    });
    if (member.replaces == NodeId() || leaves == changes.end()) {
      continue;
    }
    if (promotes) {
      // Another one has taken that place: a second voter for it would be one too many.
      member.promote = false;
      member.replaces = {};
    } else {
      member.replaces = Successor(from, to, member.replaces);
    }
  }
  return to;
}

Membership LeaveJoint(const Membership& from) {
  CORE_ASSERT(from.IsJoint());
  Membership to = from;
  for (auto each = to.members.begin(); each != to.members.end();) {
    each->second.outgoing = false;
    each = each->second.voter || each->second.learner ? std::next(each) : to.members.erase(each);
  }
  for (auto& [id, member] : to.members) {
    if (to.members.count(member.replaces) == 0) {
      member.replaces = {};
    }
  }
  return to;
}

std::string EncodeMembership(const Membership& membership) {
  format::Membership out;
  out.set_version(membership.IsPlain() ? kPlainVersion : kVersion);
  out.set_next_id(membership.next_id.value);
  out.set_origin(membership.origin.value);
  out.set_proposed_origin(membership.proposed_origin.value);
  out.set_rules(membership.rules == kFirstRules ? 0 : membership.rules);
  for (const auto& [id, member] : membership.members) {
    format::Member& each = *out.add_members();
    each.set_id(id.value);
    each.set_voter(member.voter);
    each.set_outgoing(member.outgoing);
    each.set_learner(member.learner);
    each.set_promote(member.promote);
    each.set_replaces(member.replaces.value);
    each.set_priority(member.priority);
    each.set_incarnation(member.incarnation.value);
    each.set_peer_address(member.peer_address);
    each.set_client_address(member.client_address);
  }
  return out.SerializeAsString();
}

std::optional<Membership> DecodeMembership(std::string_view bytes) {
  format::Membership in;
  if (bytes.size() > kMembersMax * 2 * (kAddressBytesMax + 64) ||
      !in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      in.version() < kPlainVersion || in.version() > kVersion) {
    return std::nullopt;
  }
  Membership membership;
  membership.next_id = {in.next_id()};
  membership.origin = {in.origin()};
  membership.proposed_origin = {in.proposed_origin()};
  membership.rules = in.rules() == 0 ? kFirstRules : in.rules();
  for (const format::Member& each : in.members()) {
    membership.members.emplace(NodeId{each.id()}, Member{.voter = each.voter(),
                                                         .outgoing = each.outgoing(),
                                                         .learner = each.learner(),
                                                         .promote = each.promote(),
                                                         .replaces = {each.replaces()},
                                                         .priority = each.priority(),
                                                         .incarnation = {each.incarnation()},
                                                         .peer_address = each.peer_address(),
                                                         .client_address = each.client_address()});
  }
  Membership none;
  none.origin = membership.origin;
  // The map has put the members in order: comparing finds those that were in another one.
  if ((membership != none && !Validate(membership).empty()) ||
      EncodeMembership(membership) != bytes) {
    return std::nullopt;
  }
  return membership;
}

}  // namespace lockstep::raft
