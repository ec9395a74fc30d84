// Node: who belongs to the cluster (Ongaro 2014, chapter 4).

#include <algorithm>

#include "core/assert.h"
#include "core/raft/membership_origin.h"
#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// A learner that has copied so many rounds in a row, each within an election timeout, will not make
// a quorum wait for it (§4.2.1).
constexpr std::uint64_t kFastRounds = 3;

std::string Nodes(const std::vector<NodeId>& nodes) {
  std::string text = nodes.size() == 1 ? "node" : "nodes";
  for (const NodeId node : nodes) {
    text += " " + std::to_string(node.value);
  }
  return text;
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
  const auto& next = std::get<Membership>(changed);
  for (const StandingChange& standing : change.standings) {
    if (standing.standing != Standing::kVoter || latest.membership.IsVoter(standing.id)) {
      continue;
    }
    const auto tracked = leader->catching_up.find(standing.id);
    if (tracked == leader->catching_up.end() || !IsReady(standing.id, tracked->second)) {
      const Index match = leader->peers.at(standing.id).match_index();
      return MembershipRefusal{
          Kind::kNotNow,
          "node " + std::to_string(standing.id.value) + " has not caught up: its log is at index " +
              std::to_string(match.value) + " of " + std::to_string(log_.last_index().value) +
              (IsLive(standing.id) ? "" : ", and it has not responded recently")};
    }
  }
  if (std::string lack = LacksLiveQuorum(next); !lack.empty()) {
    return MembershipRefusal{Kind::kNotNow, std::move(lack)};
  }
  AppendMembership(next);
  return log_.last();
}

// The configuration that counts is another one than before.
void Node::MembershipChanged() {
  const Membership& current = membership().membership;
  effects_.membership = membership();
  Emit({.kind = Event::Kind::kMembershipChanged,
        .term = current_term(),
        .peer = leader(),
        .index = membership().index,
        .text = ToText(current)});
  if (leader() != NodeId()) {
    NoteLeader(leader());  // it may be preferred only since it leads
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
  std::erase_if(leader.catching_up, [&](const auto& each) {
    const auto found = members.find(each.first);
    return found == members.end() || found->second.voter;
  });
  for (const auto& [id, member] : members) {
    if (id != config_.id) {
      leader.peers.try_emplace(id, log_.last_index(), now_, Window(config_.window_bytes_min));
    }
    if (member.learner && !member.outgoing) {
      leader.catching_up.try_emplace(
          id,
          CatchUp{.target = log_.last_index(), .answered_round = leader.round + 1, .since = now_});
    }
  }
}

void Node::AppendMembership(const Membership& membership) {
  CORE_ASSERT(raft::Validate(membership).empty());
  AppendOwn(EntryKind::kMembership, Bytes(EncodeMembership(membership)));
  history_.Append({log_.last_index(), membership});
  MembershipChanged();
}

// What a leader changes by itself, one thing at a time.
void Node::ProceedWithMembership() {
  const auto& leader = std::get<Leader>(role_);
  if (const std::string other = WhyNotFounded(history_, log_); !other.empty()) {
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
  } else if (const auto known = WithIncarnations()) {
    AppendMembership(*known);
  } else if (const auto promoted = WithPromotion()) {
    AppendMembership(*promoted);
  }
}

// No leader has written a configuration yet. Members that agreed on their first configuration know
// each other's incarnations and may never need another: their cluster is new until it is used.
bool Node::IsBootstrapping() const {
  if (membership().index != Index() || config_.incarnation == Incarnation()) {
    return false;
  }
  const Member* self = membership().membership.Find(config_.id);
  return self == nullptr || self->incarnation == Incarnation() || HoldsNoCommand(log_);
}

bool Node::AwaitsVersion() const {
  return IsBootstrapping() && membership().membership.rules <
                                  (role() == Role::kLeader ? CommonVersion(true) : kRulesKnown);
}

std::uint32_t Node::CommonVersion(bool skip_absent) const {
  const Membership& latest = membership().membership;
  std::uint32_t common = kRulesKnown;
  for (const auto& [id, member] : latest.members) {
    const std::optional<std::uint32_t> known = history_.claims().RulesOf(id, current_term());
    const bool is_absent = !known && (member.incarnation == Incarnation() || IsBootstrapping());
    if (id != config_.id && !(is_absent && skip_absent)) {
      common = std::min(common, known.value_or(0));
    }
  }
  return std::max(common, latest.rules);
}

// With the cluster's origin and its rules, as far as all members can read them, and with what is
// now known of members whose incarnation was not; nullopt if that is nothing.
std::optional<Membership> Node::WithIncarnations() const {
  const auto& leader = std::get<Leader>(role_);
  // A running member reports its version within an election timeout. One that never came is not
  // waited for longer: if it turns out to be older, it is sent nothing (CanRead).
  const std::uint32_t rules = CommonVersion(now_ >= leader.since + config_.election_timeout);
  if (AwaitsVersion() && rules < CommonVersion(true)) {
    // A member that is recorded before the version is, and then fails, would hold the version back.
    return std::nullopt;
  }
  std::optional<Membership> known =
      WithOriginAndRules(membership().membership, config_.incarnation, rules);
  for (const auto& [id, member] : membership().membership.members) {
    if (member.incarnation != Incarnation()) {
      continue;
    }
    const auto heard = leader.first_heard.find(id);
    const Incarnation incarnation = id == config_.id                    ? config_.incarnation
                                    : heard == leader.first_heard.end() ? Incarnation()
                                                                        : heard->second;
    if (incarnation == Incarnation() || IsOutdated(id)) {
      continue;
    }
    if (!known) {
      known = membership().membership;
    }
    known->members.at(id).incarnation = incarnation;
  }
  return known;
}

std::optional<bool> Node::CanRead(NodeId peer) const {
  const Membership& latest = membership().membership;
  const Member* member = latest.Find(peer);
  // All had said so when the rules were written, but for those that were away.
  if (latest.IsPlain() || member == nullptr || member->incarnation != Incarnation()) {
    return true;
  }
  const std::optional<std::uint32_t> known = history_.claims().RulesOf(peer, current_term());
  return known ? std::optional(*known >= latest.rules) : std::nullopt;
}

bool Node::IsLive(NodeId member) const {
  if (member == config_.id) {
    return true;
  }
  const Progress* progress = this->progress(member);
  return progress != nullptr && progress->ever_heard() &&
         now_ < progress->last_contact() + config_.election_timeout;
}

// Counts the learner's rounds; true if it has caught up.
bool Node::IsCaughtUp(NodeId learner, const Progress& progress) {
  auto& leader = std::get<Leader>(role_);
  CatchUp& rounds = leader.catching_up.at(learner);
  if (progress.match_index() >= rounds.target &&
      progress.acknowledged_round() >= rounds.answered_round) {
    const bool fast = now_ <= rounds.since + config_.election_timeout;
    rounds = {.target = log_.last_index(),
              .answered_round = leader.round + 1,
              .since = now_,
              .fast_rounds = fast ? rounds.fast_rounds + 1 : 0};
  }
  return IsReady(learner, rounds);
}

bool Node::IsReady(NodeId learner, const CatchUp& rounds) const {
  return rounds.fast_rounds >= kFastRounds && now_ <= rounds.since + config_.election_timeout &&
         IsLive(learner);
}

// With the first learner promoted that is to be and has caught up; nullopt if there is none.
std::optional<Membership> Node::WithPromotion() {
  auto& leader = std::get<Leader>(role_);
  if (leader.transfer) {
    return std::nullopt;
  }
  std::optional<Membership> promoted;
  const Membership& current = membership().membership;
  for (const auto& [id, rounds] : leader.catching_up) {
    const bool caught_up = IsCaughtUp(id, leader.peers.at(id));
    const Member& member = current.members.at(id);
    if (promoted || !caught_up || !member.promote) {
      continue;
    }
    std::vector<StandingChange> changes = {{id, Standing::kVoter}};
    if (member.replaces != NodeId()) {
      changes.push_back({member.replaces, Standing::kNone});
    }
    auto changed = ChangeStandings(current, changes);
    if (auto* next = std::get_if<Membership>(&changed);
        next != nullptr && LacksLiveQuorum(*next).empty()) {
      promoted = std::move(*next);
    }
  }
  return promoted;
}

// Empty if a majority of those who are to vote in `membership` was heard of lately, else the
// arithmetic in words.
std::string Node::LacksLiveQuorum(const Membership& membership) const {
  std::vector<NodeId> voters;
  std::vector<NodeId> silent;
  for (const auto& [id, member] : membership.members) {
    if (member.voter) {
      voters.push_back(id);
      if (!IsLive(id)) {
        silent.push_back(id);
      }
    }
  }
  const std::size_t needed = Majority(voters.size());
  const std::size_t live = voters.size() - silent.size();
  if (live >= needed) {
    return {};
  }
  return "the cluster would have " + std::to_string(voters.size()) +
         (voters.size() == 1 ? " voter and need " : " voters and need ") + std::to_string(needed) +
         " of them, but only " + std::to_string(live) + " of " + Nodes(voters) +
         " can be reached; not responding: " + Nodes(silent);
}

// ---- Those who are no members

// True if the sender is no member, or one of another cluster: what it says is ignored. If that is
// certain, it is told so.
bool Node::RefuseSender(const Message& message) {
  MembershipClaims& claims = history_.claims();
  const Membership& latest = membership().membership;
  const Member* sender = latest.Find(message.from);
  if (std::holds_alternative<Leader>(role_) && sender != nullptr &&
      (latest.rules < kRulesKnown || latest.origin == Origin() ||
       sender->incarnation == Incarnation())) {
    claims.ToldRules(message.from, current_term(), message.rules_known);
  }
  // The commit index is not stored. Without this, another cluster's leader could replace a restarted node's whole log.
  const Index commit_index = std::max(commit_index_, history_.implied_commit_index());
  const Membership& committed = history_.At(commit_index).membership;
  if (origin_since_ == Term() && committed.origin != Origin()) {
    origin_since_ = current_term();
  }
  const OwnCluster own{.self = config_.id,
                       .history = history_,
                       .log = log_,
                       .commit_index = commit_index,
                       .term = current_term(),
                       .leader = leader(),
                       .origin_since = origin_since_};
  const auto refuse = [&](Refused::Reason reason) {
    // Two who refuse each other stop there.
    if (!std::holds_alternative<Refused>(message.body)) {
      SendNow(message.from, current_term(),
              Refused{.reason = reason, .incarnation = message.incarnation});
    }
    return true;
  };
  const auto* refused = std::get_if<Refused>(&message.body);
  const bool says_so =
      refused != nullptr &&
      (refused->reason == Refused::Reason::kOtherCluster ||
       (refused->reason == Refused::Reason::kRemoved && MayBeStranger(own, message)));
  if (says_so && refused->incarnation != config_.incarnation) {
    return true;  // meant for another one that had this id
  }
  bool lasts = false;
  std::string other = OtherByOrigin(own, message);
  if (other.empty() && says_so) {
    other = "as it reports";
  }
  if (other.empty()) {
    const auto is_another = [&](const Member* member) {
      return member != nullptr && member->incarnation != Incarnation() &&
             member->incarnation != message.incarnation;
    };
    if (is_another(committed.Find(message.from))) {
      return refuse(Refused::Reason::kOtherIncarnation);
    }
    if (committed.IsRemoved(message.from)) {
      return refuse(Refused::Reason::kRemoved);
    }
    // Perhaps it was added by entries that are not here yet. And a node that starts does not know
    // how much of what it has was committed, such as whose files are a member's.
    if (is_another(sender)) {
      return true;
    }
    other = OtherBySigns(own, message);
    if (other.empty()) {
      other = OtherByLog(own, message);
      if (!other.empty()) {
        conflicting_leader_ = message.from;
      }
      // Only a copy of a member's files has the same incarnation. The member itself is listened to.
      lasts = !other.empty() && (sender == nullptr || sender->incarnation == Incarnation());
    }
  }
  const MembershipClaims::Stranger* known = claims.Find(message.from, message.incarnation);
  if (other.empty() && known != nullptr && known->lasts) {
    other = known->why;
  }
  if (other.empty()) {
    claims.Heard(message.from, message.incarnation);
    return LacksOrigin(own, message) ||
           // It could found a cluster with this node's vote.
           (std::holds_alternative<RequestVote>(message.body) && message.origin == Origin() &&
            !WhyNotFounded(history_, log_).empty());
  }
  if (claims.Met(message.from,
                 {.incarnation = message.incarnation,
                  .origin = message.origin,
                  .why = other,
                  .says_so = says_so,
                  .lasts = lasts},
                 now_)) {
    const std::string waits = WhyNotFounded(history_, log_);
    Emit({.kind = Event::Kind::kOtherCluster,
          .term = current_term(),
          .peer = message.from,
          .index = commit_index_,
          .text = "it belongs to another cluster of this name: " + other +
                  (waits.empty() ? "" : "; " + waits)});
  }
  return message.rules_known < kRulesWithOrigin || refuse(Refused::Reason::kOtherCluster);
}

bool Node::ConflictsWithLeader() const {
  return conflicting_leader_ != NodeId() &&
         (leader() == NodeId() || leader() == conflicting_leader_);
}

std::string Node::WhyItWaits() const { return WhyNotFounded(history_, log_); }

// A node that its own log leads out of the voters may be the only one that has the entry, with a
// vote of which the others cannot do without until it is committed (§4.2.2). They may go by any
// configuration since the last one that is known to be committed here.
bool Node::MayCampaign() const {
  return (history_.MayVote(config_.id) || blocks_election_) &&
         WhyNotFounded(history_, log_).empty();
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
  Emit({.kind = Event::Kind::kExpelled,
        .term = current_term(),
        .peer = {},
        .index = commit_index_,
        .text = why});
}

}  // namespace lockstep::raft
