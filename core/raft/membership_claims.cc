#include "core/raft/membership_claims.h"

#include <utility>

#include "core/raft/membership.h"

namespace lockstep::raft {
namespace {

constexpr Duration kReportEvery = Seconds(60);
constexpr Duration kRecentlySeen = Seconds(60);

template <class Value>
void LimitToMembersMax(std::map<NodeId, Value>& kept) {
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

bool MembershipClaims::Met(NodeId peer, Stranger stranger, Instant now) {
  const Stranger* known = Find(peer, stranger.incarnation);
  const auto last = last_reports_.find(peer);
  const bool report = last == last_reports_.end() ||
                      last->second.incarnation != stranger.incarnation ||
                      now >= last->second.at + kReportEvery;
  if (report) {
    last_reports_[peer] = {stranger.incarnation, now};
    LimitToMembersMax(last_reports_);
  }
  stranger.met = now;
  if (known != nullptr) {
    if (stranger.origin == Origin()) {
      stranger.origin = known->origin;
    }
    stranger.says_so |= known->says_so;
    stranger.lasts |= known->lasts;
  }
  strangers_[peer] = std::move(stranger);
  LimitToMembersMax(strangers_);
  return report;
}

const MembershipClaims::Stranger* MembershipClaims::Find(NodeId peer,
                                                         Incarnation incarnation) const {
  const auto found = strangers_.find(peer);
  return found == strangers_.end() || found->second.incarnation != incarnation ? nullptr
                                                                               : &found->second;
}

std::map<NodeId, MembershipClaims::Stranger> MembershipClaims::StrangersOfLate(Instant now) const {
  std::map<NodeId, Stranger> recent = strangers_;
  std::erase_if(recent, [now](const auto& each) { return now >= each.second.met + kRecentlySeen; });
  return recent;
}

void MembershipClaims::Heard(NodeId peer, Incarnation incarnation) {
  const auto found = strangers_.find(peer);
  if (found != strangers_.end() && found->second.incarnation != incarnation) {
    strangers_.erase(found);
  }
}

}  // namespace lockstep::raft
