// Node: leadership is handed over (Ongaro 2014, §3.10).

#include <algorithm>
#include <tuple>

#include "core/assert.h"
#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// In election timeouts: how long a member is not preferred after its first trouble, and after many.
constexpr std::int64_t kFirstPause = 60;
constexpr std::int64_t kLongestPause = kFirstPause * 64;

}  // namespace

std::string Node::TransferLeadership(NodeId target, Instant now) {
  TimeIs(now);
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    return "this node is not the leader";
  }
  if (leader->transfer) {
    return "leadership is being transferred to node " +
           std::to_string(leader->transfer->target.value);
  }
  if (target == NodeId()) {
    target = BestSuccessor();
    if (target == NodeId()) {
      return "there is no other voter to transfer leadership to";
    }
  }
  const Member* member = membership().membership.Find(target);
  if (target == config_.id) {
    return "node " + std::to_string(target.value) + " is already the leader";
  }
  if (member == nullptr || !member->voter) {
    return "node " + std::to_string(target.value) + " is not a voter";
  }
  if (!IsLive(target)) {
    return "node " + std::to_string(target.value) + " has not responded recently";
  }
  leader->transfer = Transfer{.target = target, .deadline = now_ + config_.election_timeout};
  Emit({.kind = Event::Kind::kTransferBegan,
        .term = current_term(),
        .peer = target,
        .index = log_.last_index(),
        .text = {}});
  return {};
}

bool Node::is_transferring() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && leader->transfer.has_value();
}

// The voter whose log goes furthest of those that can be heard; of equal ones one with room on its
// disk, and of these the one with the highest priority. 0 if there is none.
NodeId Node::BestSuccessor() const {
  const auto& leader = std::get<Leader>(role_);
  NodeId best;
  std::tuple<Index, bool, std::uint32_t> best_key;
  for (const auto& [id, progress] : leader.peers) {
    const Member& member = membership().membership.members.at(id);
    const std::tuple key = {progress.match_index(), !progress.short_of_space(), member.priority};
    if (member.voter && IsLive(id) && (best == NodeId() || key > best_key)) {
      best = id;
      best_key = key;
    }
  }
  return best;
}

void Node::ProceedWithTransfer() {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr || !leader->transfer) {
    return;
  }
  Transfer& transfer = *leader->transfer;
  // Members do not change meanwhile, but that a joint configuration is left: for the half in which
  // the target votes.
  CORE_ASSERT(membership().membership.members.at(transfer.target).voter);
  if (now_ >= transfer.deadline) {
    EndTransfer(false, "node " + std::to_string(transfer.target.value) +
                           " did not become leader within an election timeout");
  } else if (!transfer.sent &&
             leader->peers.at(transfer.target).match_index() == log_.last_index()) {
    transfer.sent = true;
    // Whom it asks needs nobody's patience, even if it takes its time.
    leader->lease_is_void = true;
    SendNow(transfer.target, current_term(), TimeoutNow{});
  }
}

void Node::EndTransfer(bool moved, const std::string& why) {
  auto& leader = std::get<Leader>(role_);
  if (!leader.transfer) {
    return;
  }
  const NodeId target = leader.transfer->target;
  effects_.transfer_ended =
      TransferEnded{.target = target, .moved = moved, .asked = leader.transfer->sent, .why = why};
  leader.transfer.reset();
  Emit({.kind = Event::Kind::kTransferEnded,
        .term = current_term(),
        .peer = target,
        .index = log_.last_index(),
        .text = moved ? "this node is no longer the leader" : why,
        .reason = moved ? Event::Reason::kLeadsNoMore : Event::Reason::kOther});
}

void Node::Handle(NodeId from, const TimeoutNow&, Term) {
  const auto* follower = std::get_if<Follower>(&role_);
  if (follower == nullptr || follower->leader != from || !MayCampaign() || receiver_.installing() ||
      DiskStalls()) {
    return;
  }
  BecomeCandidate(true);
}

void Node::Abdicate(const std::string& why, Event::Reason reason) {
  const NodeId successor = BestSuccessor();
  if (successor != NodeId()) {
    SendNow(successor, current_term(), TimeoutNow{});
  }
  BecomeFollower(current_term(), NodeId(), why, reason);
}

// Hands leadership to a voter that is preferred, once it has everything and this leader is settled:
// one of higher priority that would win, or any if only this leader's disk has no room.
void Node::PreferAnother() {
  auto& leader = std::get<Leader>(role_);
  const Member* self = membership().membership.Find(config_.id);
  if (leader.transfer || self == nullptr || now_ < leader.may_prefer_another ||
      membership().index > commit_index_ || membership().membership.IsJoint()) {
    return;
  }
  const bool any = disk_is_short_ && QuorumHasSpace();
  NodeId preferred;
  std::uint32_t priority = self->priority;
  for (const auto& [id, progress] : leader.peers) {
    const Member& member = membership().membership.members.at(id);
    const auto wish = leader.wishes.find(id);
    const bool would_win =
        wish != leader.wishes.end() && now_ < wish->second + config_.election_timeout;
    const bool better =
        (member.priority > priority && would_win && !IsUnfit(id)) || (any && preferred == NodeId());
    if (member.voter && better && !progress.short_of_space() && IsLive(id) &&
        progress.state() == Progress::State::kReplicate &&
        progress.match_index() >= commit_index_) {
      preferred = id;
      priority = member.priority;
    }
  }
  if (preferred != NodeId()) {
    // One that does not take over is not asked again and again.
    leader.may_prefer_another = now_ + config_.election_timeout * 10;
    static_cast<void>(TransferLeadership(preferred, now_));
  }
}

// ---- A priority is a wish. Before a healthy leader steps down for one, whoever is preferred asks
// all voters for a sign of life: by a pre-vote in the term that has a leader, which nobody grants
// and everybody answers. Once a quorum has, it tells the leader by the pre-vote that it would begin
// an election with. And who was preferred and did not lead for long is not preferred again for a
// while, that grows; every member keeps in mind what it saw of that.

void Node::WishToLead() {
  const Member* self = membership().membership.Find(config_.id);
  if (now_ < may_wish_ || self == nullptr || !self->voter ||
      self->priority <= PriorityOf(leader()) || IsUnfit(config_.id) || short_of_space_ ||
      (!storing_.empty() && now_ >= storing_.front().second + config_.election_timeout)) {
    return;
  }
  may_wish_ = now_ + config_.election_timeout * 2;
  hearers_ = {config_.id};
  for (const auto& [id, member] : membership().membership.members) {
    if (id != config_.id && (member.voter || member.outgoing)) {
      SendNow(id, current_term(), RequestVote{.pre_vote = true, .last_log = {}});
    }
  }
}

void Node::CountHearer(NodeId from) {
  if (hearers_.empty() || !std::holds_alternative<Follower>(role_) || leader() == NodeId()) {
    hearers_.clear();
    return;
  }
  hearers_.insert(from);
  if (HasQuorum(hearers_)) {
    hearers_.clear();
    SendNow(leader(), current_term().Next(),
            RequestVote{.pre_vote = true, .last_log = log_.last()});
  }
}

void Node::NoteWish(NodeId from) {
  if (auto* leader = std::get_if<Leader>(&role_);
      leader != nullptr && PriorityOf(from) > PriorityOf(config_.id)) {
    leader->wishes.insert_or_assign(from, now_);
  }
}

std::uint32_t Node::PriorityOf(NodeId member) const {
  const Member* found = membership().membership.Find(member);
  return found == nullptr ? 0 : found->priority;
}

bool Node::IsPreferred(NodeId member) const {
  const std::uint32_t priority = PriorityOf(member);
  const auto& members = membership().membership.members;
  return std::any_of(members.begin(), members.end(),
                     [&](const auto& other) { return other.second.priority < priority; });
}

// Nobody who is preferred gives leadership to somebody who is less so, unless it must.
void Node::NoteLeader(NodeId leader) {
  if (leader != preferred_leader_ && PriorityOf(preferred_leader_) > PriorityOf(leader)) {
    WasUnfit(preferred_leader_);
  }
  preferred_leader_ = IsPreferred(leader) ? leader : NodeId();
}

// What it asked the others for is void in another role; and if the leader made room for it, that
// was in vain unless it leads.
void Node::ForgetWish() {
  hearers_.clear();
  if (const auto* candidate = std::get_if<Candidate>(&role_);
      candidate != nullptr && candidate->asked) {
    WasUnfit(config_.id);
  }
}

void Node::WasUnfit(NodeId member) {
  if (!IsPreferred(member)) {
    return;
  }
  std::erase_if(unfit_, [&](const auto& each) { return !IsPreferred(each.first); });
  const Duration first = config_.election_timeout * kFirstPause;
  const auto [known, is_first] = unfit_.try_emplace(member, Unfit{now_ + first, first});
  Unfit& unfit = known->second;
  if (!is_first && now_ >= unfit.until) {
    // It had another chance. Whether it was fit for long decides how soon it gets the next.
    const bool anew = now_ >= unfit.until + unfit.pause * 16;
    unfit.pause =
        anew ? first : std::min(unfit.pause * 2, config_.election_timeout * kLongestPause);
  }
  unfit.until = now_ + unfit.pause;
}

bool Node::IsUnfit(NodeId member) const {
  const auto found = unfit_.find(member);
  return found != unfit_.end() && now_ < found->second.until;
}

// ---- Space on disks

void Node::SetShortage(Shortage shortage, Instant now) {
  TimeIs(now);
  const bool begins = shortage == Shortage::kDisk && !disk_is_short_;
  short_of_space_ = shortage != Shortage::kNone;
  disk_is_short_ = shortage == Shortage::kDisk;
  if (begins && std::holds_alternative<Leader>(role_)) {
    PreferAnother();
  }
}

bool Node::QuorumHasSpace() const {
  const auto& leader = std::get<Leader>(role_);
  const bool all_have = !short_of_space_ &&
                        std::none_of(leader.peers.begin(), leader.peers.end(),
                                     [](const auto& peer) { return peer.second.short_of_space(); });
  if (all_have) {
    return true;  // nearly always, and asked for each command
  }
  return ReachedByQuorum(membership().membership, [&](NodeId id) {
    return id == config_.id ? !short_of_space_ : !leader.peers.at(id).short_of_space();
  });
}

bool Node::LacksSpace() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && !leader->transfer && (short_of_space_ || !QuorumHasSpace());
}

}  // namespace lockstep::raft
