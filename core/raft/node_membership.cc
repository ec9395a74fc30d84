// Node: who belongs to the cluster (Ongaro 2014, chapter 4).

#include <algorithm>

#include "core/assert.h"
#include "core/raft/foreign_nodes.h"
#include "core/raft/learner_tracker.h"
#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// Whether a member has been added at the address since `add` chose its predecessor. The two requests may come from two
// starts of one machine. If both succeeded, one of the members would stay listed without ever running.
bool HasStalePredecessor(const Membership& membership, const NewMember& add) {
  return add.keeps_standing && std::ranges::any_of(membership.members, [&](const auto& each) {
           return each.first > add.replaces && each.second.peer_address == add.peer_address;
         });
}

}  // namespace

std::variant<LogPosition, MembershipRefusal> Node::ChangeMembership(const MembershipChange& change,
                                                                    Instant now) {
  using Kind = MembershipRefusal::Kind;
  TimeIs(now);
  const auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    return MembershipRefusal{Kind::kNotLeader, "this node is not the leader"};
  }
  if (leader->transfer) {
    return MembershipRefusal{Kind::kNotNow, "a leadership transfer is in progress"};
  }
  // Without it two leaders could each bring a change of their own to a majority (Ongaro, "bug in
  // single-server membership changes", raft-dev 2015).
  if (commit_index_ < leader->first_own_index) {
    return MembershipRefusal{Kind::kNotNow,
                             "the new leader has not committed an entry of its term yet"};
  }
  const MembershipAt& latest = membership();
  if (latest.index > commit_index_ || latest.membership.IsJoint()) {
    return MembershipRefusal{Kind::kNotNow,
                             "a membership change is in progress: " + ToText(latest.membership)};
  }
  if (AwaitsVersion()) {
    return MembershipRefusal{Kind::kNotNow, "the cluster is still bootstrapping"};
  }
  auto changed = Change(latest.membership, change);
  if (auto* problem = std::get_if<std::string>(&changed)) {
    return MembershipRefusal{Kind::kInvalid, std::move(*problem)};
  }
  if (change.add && HasStalePredecessor(latest.membership, *change.add)) {
    return MembershipRefusal{Kind::kNotNow,
                             "another member has just joined at " + change.add->peer_address};
  }
  const auto& next = std::get<Membership>(changed);
  if (std::string lag = leader->learners.CheckPromotions(*this, change); !lag.empty()) {
    return MembershipRefusal{Kind::kNotNow, std::move(lag)};
  }
  if (std::string lack = LacksLiveQuorum(*this, next); !lack.empty()) {
    return MembershipRefusal{Kind::kNotNow, std::move(lack)};
  }
  AppendMembership(next);
  return log_.last();
}

// The configuration that counts is another one than before.
void Node::MembershipChanged() {
  const Membership& current = membership().membership;
  effects_.membership = membership();
  Emit(Event::Kind::kMembershipChanged, leader(), membership().index, ToText(current));
  if (leader() != NodeId()) {
    priorities_.ObserveLeader(*this, leader());  // it may be preferred only since it leads
  }
  if (std::holds_alternative<Leader>(role_)) {
    TrackMembers();
  }
}

// Keeps book of exactly the other members. What is known of one that stays is kept.
void Node::TrackMembers() {
  auto& leader = std::get<Leader>(role_);
  const auto& members = membership().membership.members;
  std::erase_if(leader.peers, [&](const auto& each) { return members.count(each.first) == 0; });
  for (const auto& [id, member] : members) {
    if (id != config_.id) {
      leader.peers.try_emplace(id, log_.last_index(), now_, Window(config_.window_bytes_min));
    }
  }
  leader.learners.Update(*this, leader.round);
}

void Node::AppendMembership(const Membership& membership) {
  CORE_ASSERT(raft::Validate(membership).empty());
  AppendOwn(EntryKind::kMembership, Bytes(EncodeMembership(membership)));
  history_.Append({log_.last_index(), membership});
  MembershipChanged();
}

// What a leader changes by itself, one thing at a time.
void Node::ProceedWithMembership() {
  auto& leader = std::get<Leader>(role_);
  if (const std::string other = WhyBootstrapIsBlocked(history_, log_); !other.empty()) {
    BecomeFollower(current_term(), NodeId(), other);
    return;
  }
  if (commit_index_ < leader.first_own_index || membership().index > commit_index_) {
    return;
  }
  const Membership& current = membership().membership;
  if (current.IsJoint()) {
    AppendMembership(LeaveJoint(current));
  } else if (!IsVoter()) {
    // It has led the cluster into a configuration without itself, and may go now that it is
    // committed (§4.2.2).
    Abdicate("it is no longer a voter", Event::Reason::kNoVoter);
  } else if (const auto known =
                 RecordVersionAndIncarnations(*this, leader.since, leader.first_heard)) {
    AppendMembership(*known);
  } else if (const auto promoted = leader.learners.NextPromotion(*this, leader.round)) {
    AppendMembership(*promoted);
  }
}

bool Node::IsLive(NodeId member) const {
  if (member == config_.id) {
    return true;
  }
  const Progress* progress = this->progress(member);
  return progress != nullptr && progress->ever_heard() &&
         now_ < progress->last_contact() + config_.election_timeout;
}

// ---- Those who are no members

// Returns true if the message must be ignored because the sender is not a member of this cluster.
bool Node::RefuseSender(const Message& message) {
  if (RecordPeerVersion(*this, message, history_.claims())) {
    Emit(Event::Kind::kPeerTooOld, message.from, commit_index_,
         "it runs an older release than the previous one, and is ignored: upgrade it");
  }
  if (message.rules_known < kOldestServedVersion) {
    return true;
  }
  const ForeignNodeDetector::Verdict verdict = foreign_nodes_.Check(*this, history_, message);
  if (!verdict.warning.empty()) {
    Emit(Event::Kind::kOtherCluster, message.from, commit_index_, verdict.warning);
  }
  if (verdict.refusal) {
    SendNow(message.from, current_term(),
            Refused{.reason = *verdict.refusal, .incarnation = message.incarnation});
  }
  return verdict.drop;
}

std::string Node::WhyItWaits() const { return WhyBootstrapIsBlocked(history_, log_); }

// A node that its own log leads out of the voters may be the only one that has the entry, with a
// vote of which the others cannot do without until it is committed (§4.2.2). They may go by any
// configuration since the last one that is known to be committed here.
bool Node::MayCampaign() const {
  return (history_.MayVote(config_.id) || blocks_election_) &&
         WhyBootstrapIsBlocked(history_, log_).empty();
}

void Node::CampaignIfAlone() {
  if (!expelled_ && history_.IsOnlyVoter(config_.id)) {
    election_deadline_ = now_;
  }
}

void Node::KnockAtMembers() {
  for (const auto& [id, member] : membership().membership.members) {
    if (id != config_.id) {
      SendWhenDurable(id, Knock{});
    }
  }
}

void Node::Handle(NodeId from, const Refused& refused) {
  if (refused.incarnation != config_.incarnation) {
    return;  // meant for another one that had this id
  }
  if (refused.reason == Refused::Reason::kForgotten) {
    effects_.forgotten =
        "lost entries that it had acknowledged, according to node " + std::to_string(from.value);
    return;
  }
  Expel(refused.reason == Refused::Reason::kRemoved
            ? "node " + std::to_string(from.value) +
                  " says that this node was removed from the cluster"
            : "node " + std::to_string(from.value) +
                  " says that this node has lost the data it had as a member");
}

void Node::ExpelIfRemoved() {
  if (expelled_ || receiver_.installing()) {
    return;
  }
  const MembershipAt& committed = committed_membership();
  if (committed.membership.IsRemoved(config_.id)) {
    Expel("this node was removed from the cluster");
  }
}

void Node::Expel(const std::string& why) {
  if (expelled_) {
    return;
  }
  if (!std::holds_alternative<Follower>(role_)) {
    BecomeFollower(current_term(), NodeId(), why);
  }
  expelled_ = true;
  election_deadline_ = Instant::Never();
  effects_.expelled = why;
  Emit(Event::Kind::kExpelled, {}, commit_index_, why);
}

}  // namespace lockstep::raft
