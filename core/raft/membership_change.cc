#include "core/raft/membership_change.h"

#include <algorithm>
#include <utility>

namespace lockstep::raft {
namespace {

std::string NodeLabel(NodeId id) { return "node " + std::to_string(id.value); }

std::string Add(Membership& to, const NewMember& add) {
  if (add.incarnation == Incarnation()) {
    if (add.peer_address.empty()) {
      return "a new member needs an incarnation or a peer address";
    }
  } else if (const NodeId known = FindIncarnation(to, add.incarnation); known != NodeId()) {
    return NodeLabel(known) + " is that member already";
  }
  if (add.origin != Origin() && to.origin != Origin() && add.origin != to.origin) {
    return "the request is for another cluster of the same name, with the origin " +
           std::to_string(add.origin.value) + "; this cluster's is " +
           std::to_string(to.origin.value);
  }
  if (add.rules_known < std::max(to.rules, kOldestServedVersion)) {
    return "the node's release is too old for this cluster version: upgrade it first";
  }
  if (to.members.size() >= kMembersMax) {
    return "the cluster already has " + std::to_string(kMembersMax) + " members, the maximum";
  }
  const Member* replaced = to.Find(add.replaces);
  if (add.replaces != NodeId() && replaced == nullptr) {
    return NodeLabel(add.replaces) + " is not a member";
  }
  const bool stays_learner =
      replaced != nullptr && add.keeps_standing && replaced->learner && !replaced->promote;
  if (stays_learner) {
    auto without = ChangeStandings(to, {{add.replaces, Standing::kNone}});
    if (auto* problem = std::get_if<std::string>(&without)) {
      return std::move(*problem);
    }
    to = std::get<Membership>(std::move(without));
  }
  to.members.emplace(to.next_id, Member{.learner = true,
                                        .promote = add.promote && !stays_learner,
                                        .replaces = stays_learner ? NodeId() : add.replaces,
                                        .priority = add.priority,
                                        .incarnation = add.incarnation,
                                        .peer_address = add.peer_address,
                                        .client_address = add.client_address});
  to.next_id = to.next_id.Next();
  return {};
}

std::string Update(Membership& to, const MemberUpdate& update) {
  const auto found = to.members.find(update.id);
  if (found == to.members.end()) {
    return NodeLabel(update.id) + " is not a member";
  }
  Member& member = found->second;
  member.peer_address = update.peer_address.value_or(member.peer_address);
  member.client_address = update.client_address.value_or(member.client_address);
  member.priority = update.priority.value_or(member.priority);
  if (update.promote_replacing) {
    if (!member.learner) {
      return NodeLabel(update.id) + " is not a learner";
    }
    if (*update.promote_replacing != NodeId() && to.members.count(*update.promote_replacing) == 0) {
      return NodeLabel(*update.promote_replacing) + " is not a member";
    }
    member.promote = true;
    member.replaces = *update.promote_replacing;
  }
  return {};
}

}  // namespace

NodeId FindIncarnation(const Membership& membership, Incarnation incarnation) {
  for (const auto& [id, member] : membership.members) {
    if (member.incarnation == incarnation) {
      return id;
    }
  }
  return {};
}

std::variant<Membership, std::string> Change(const Membership& from,
                                             const MembershipChange& change) {
  Membership to = from;
  if (!change.standings.empty()) {
    auto changed = ChangeStandings(from, change.standings);
    if (auto* problem = std::get_if<std::string>(&changed)) {
      return std::move(*problem);
    }
    to = std::get<Membership>(std::move(changed));
  }
  for (const MemberUpdate& update : change.updates) {
    if (std::string problem = Update(to, update); !problem.empty()) {
      return problem;
    }
  }
  if (change.add) {
    if (std::string problem = Add(to, *change.add); !problem.empty()) {
      return problem;
    }
  }
  if (to == from) {
    return std::string("nothing would change");
  }
  if (std::string problem = Validate(to); !problem.empty()) {
    return problem;
  }
  return to;
}

}  // namespace lockstep::raft
