// Node: leadership is handed over (Ongaro 2014, §3.10).

#include "core/assert.h"
#include "core/raft/node.h"

namespace lockstep::raft {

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
    target = BestSuccessor(*this);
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
  Emit(Event::Kind::kTransferBegan, target, log_.last_index());
  return {};
}

bool Node::is_transferring() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && leader->transfer.has_value();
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
  Emit(Event::Kind::kTransferEnded, target, log_.last_index(),
       moved ? "this node is no longer the leader" : why,
       moved ? Event::Reason::kLeadsNoMore : Event::Reason::kOther);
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
  const NodeId successor = BestSuccessor(*this);
  if (successor != NodeId()) {
    SendNow(successor, current_term(), TimeoutNow{});
  }
  BecomeFollower(current_term(), NodeId(), why, reason);
}

// ---- Transfers that priorities or a full disk call for

void Node::TransferByPolicy() {
  if (const NodeId target = priorities_.ChooseTarget(*this, space_.WantsTransfer(*this));
      target != NodeId()) {
    static_cast<void>(TransferLeadership(target, now_));
  }
}

void Node::ProbeForPriorityTransfer() {
  const bool disk_is_slow = now_ >= writer_.OverdueAt(config_.election_timeout);
  if (space_.is_short() || disk_is_slow || !priorities_.BeginProbe(*this)) {
    return;
  }
  for (const auto& [id, member] : membership().membership.members) {
    if (id != config_.id && (member.voter || member.outgoing)) {
      SendNow(id, current_term(), RequestVote{.pre_vote = true, .last_log = {}});
    }
  }
}

// Called before a change to any role but leader. A transfer to this node has then failed.
void Node::AbandonPriorityTransfer() {
  priorities_.CancelProbe();
  if (const auto* candidate = std::get_if<Candidate>(&role_);
      candidate != nullptr && candidate->asked) {
    priorities_.BackOff(*this, config_.id);
  }
}

void Node::SetShortage(Shortage shortage, Instant now) {
  TimeIs(now);
  if (space_.Set(shortage) && std::holds_alternative<Leader>(role_)) {
    TransferByPolicy();
  }
}

bool Node::LacksSpace() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && !leader->transfer && space_.RefusesGrowth(*this);
}

}  // namespace lockstep::raft
