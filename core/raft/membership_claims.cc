#include "core/raft/membership_claims.h"

#include <utility>

#include "core/raft/membership.h"

namespace lockstep::raft {
namespace {

constexpr Duration kReportEvery = Seconds(60);
constexpr Duration kRecentlySeen = Seconds(60);

template <class ByNode>
void LimitToMembersMax(ByNode& kept) {
  if (kept.size() > kMembersMax) {
    kept.erase(kept.begin());
  }
}

}  // namespace

void MembershipClaims::ToldRules(NodeId peer, Term term, std::uint32_t rules) {
  rules_[peer] = {term, rules};
  LimitToMembersMax(rules_);
}

std::optional<std::uint32_t> MembershipClaims::RulesOf(NodeId peer, Term term) const {
  const auto found = rules_.find(peer);
  return found == rules_.end() || found->second.term != term ? std::nullopt
                                                             : std::optional(found->second.rules);
}

bool MembershipClaims::SetTooOld(NodeId peer, bool is_too_old) {
  if (!is_too_old) {
    too_old_.erase(peer);
    return false;
  }
  const bool is_new = too_old_.insert(peer).second;
  LimitToMembersMax(too_old_);
  return is_new;
}

bool MembershipClaims::Met(NodeId peer, Stranger node, Instant now) {
  const Stranger* known = Find(peer, node.incarnation);
  const auto last = last_reports_.find(peer);
  const bool report = last == last_reports_.end() || last->second.incarnation != node.incarnation ||
                      now >= last->second.at + kReportEvery;
  if (report) {
    last_reports_[peer] = {node.incarnation, now};
    LimitToMembersMax(last_reports_);
  }
  node.met = now;
  if (known != nullptr) {
    if (node.origin == Origin()) {
      node.origin = known->origin;
    }
    node.says_so |= known->says_so;
    node.lasts |= known->lasts;
  }
  foreign_nodes_[peer] = std::move(node);
  LimitToMembersMax(foreign_nodes_);
  return report;
}

const MembershipClaims::Stranger* MembershipClaims::Find(NodeId peer,
                                                         Incarnation incarnation) const {
  const auto found = foreign_nodes_.find(peer);
  return found == foreign_nodes_.end() || found->second.incarnation != incarnation ? nullptr
                                                                                   : &found->second;
}

std::map<NodeId, MembershipClaims::Stranger> MembershipClaims::StrangersOfLate(Instant now) const {
  std::map<NodeId, Stranger> recent = foreign_nodes_;
  std::erase_if(recent, [now](const auto& each) { return now >= each.second.met + kRecentlySeen; });
  return recent;
}

void MembershipClaims::Heard(NodeId peer, Incarnation incarnation) {
  const auto found = foreign_nodes_.find(peer);
  if (found != foreign_nodes_.end() && found->second.incarnation != incarnation) {
    foreign_nodes_.erase(found);
  }
}

}  // namespace lockstep::raft
