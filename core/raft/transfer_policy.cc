#include "core/raft/transfer_policy.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// In election timeouts.
constexpr std::int64_t kFirstBackoff = 60;
constexpr std::int64_t kLongestBackoff = kFirstBackoff * 64;
// A backoff starts over if the member has not failed for this multiple of its length.
constexpr std::int64_t kBackoffResetFactor = 16;

std::uint32_t PriorityOf(const Node& node, NodeId member) {
  const Member* found = node.membership().membership.Find(member);
  return found == nullptr ? 0 : found->priority;
}

bool IsPreferred(const Node& node, NodeId member) {
  const std::uint32_t priority = PriorityOf(node, member);
  const auto& members = node.membership().membership.members;
  return std::any_of(members.begin(), members.end(),
                     [&](const auto& other) { return other.second.priority < priority; });
}

void WriteRemaining(const Node& node, StateSink& sink, Instant until) {
  sink.Number(until > node.now() ? static_cast<std::uint64_t>((until - node.now()).ns) : 0);
}

}  // namespace

bool PriorityPolicy::BeginProbe(const Node& node) {
  const NodeId id = node.config().id;
  const Member* self = node.membership().membership.Find(id);
  if (node.now() < next_probe_ || self == nullptr || !self->voter ||
      self->priority <= PriorityOf(node, node.leader()) || IsBackingOff(node, id)) {
    return false;
  }
  next_probe_ = node.now() + node.config().election_timeout * 2;
  probe_acks_ = {id};
  return true;
}

bool PriorityPolicy::CountProbeResponse(const Node& node, NodeId from) {
  if (!is_probing() || node.role() != Role::kFollower || node.leader() == NodeId()) {
    CancelProbe();
    return false;
  }
  probe_acks_.insert(from);
  if (node.HasQuorum(probe_acks_)) {
    probe_acks_.clear();
    return true;
  }
  return false;
}

void PriorityPolicy::BecameLeader(const Node& node) {
  next_transfer_ = node.now() + node.config().election_timeout * 2;
  requests_.clear();
  ObserveLeader(node, node.config().id);
}

void PriorityPolicy::RecordTransferRequest(const Node& node, NodeId from) {
  if (node.role() == Role::kLeader && PriorityOf(node, from) > PriorityOf(node, node.config().id)) {
    requests_.insert_or_assign(from, node.now());
  }
}

NodeId PriorityPolicy::ChooseTarget(const Node& node, bool any) {
  const Member* self = node.membership().membership.Find(node.config().id);
  if (node.is_transferring() || self == nullptr || node.now() < next_transfer_ ||
      node.membership().index > node.commit_index() || node.membership().membership.IsJoint()) {
    return {};
  }
  NodeId preferred;
  std::uint32_t priority = self->priority;
  for (const auto& [id, progress] : node.peers()) {
    const Member& member = node.membership().membership.members.at(id);
    const auto request = requests_.find(id);
    const bool would_win =
        request != requests_.end() && node.now() < request->second + node.config().election_timeout;
    const bool better = (member.priority > priority && would_win && !IsBackingOff(node, id)) ||
                        (any && preferred == NodeId());
    if (member.voter && better && !progress.short_of_space() && node.IsLive(id) &&
        progress.state() == Progress::State::kReplicate &&
        progress.match_index() >= node.commit_index()) {
      preferred = id;
      priority = member.priority;
    }
  }
  if (preferred != NodeId()) {
    // A transfer blocks proposals, so a failed one is not repeated soon.
    next_transfer_ = node.now() + node.config().election_timeout * 10;
  }
  return preferred;
}

void PriorityPolicy::ObserveLeader(const Node& node, NodeId leader) {
  if (leader != preferred_leader_ &&
      PriorityOf(node, preferred_leader_) > PriorityOf(node, leader)) {
    BackOff(node, preferred_leader_);
  }
  preferred_leader_ = IsPreferred(node, leader) ? leader : NodeId();
}

void PriorityPolicy::BackOff(const Node& node, NodeId member) {
  if (!IsPreferred(node, member)) {
    return;
  }
  std::erase_if(backoffs_, [&](const auto& each) { return !IsPreferred(node, each.first); });
  const Duration first = node.config().election_timeout * kFirstBackoff;
  const auto [known, is_first] = backoffs_.try_emplace(member, Backoff{node.now() + first, first});
  Backoff& backoff = known->second;
  if (!is_first && node.now() >= backoff.until) {
    const bool starts_over = node.now() >= backoff.until + backoff.length * kBackoffResetFactor;
    backoff.length = starts_over ? first
                                 : std::min(backoff.length * 2,
                                            node.config().election_timeout * kLongestBackoff);
  }
  backoff.until = node.now() + backoff.length;
}

bool PriorityPolicy::IsBackingOff(const Node& node, NodeId member) const {
  const auto found = backoffs_.find(member);
  return found != backoffs_.end() && node.now() < found->second.until;
}

void PriorityPolicy::Serialize(const Node& node, StateSink& sink) const {
  for (const auto& [member, backoff] : backoffs_) {
    sink.Section(member);
    WriteRemaining(node, sink, backoff.until);
    WriteRemaining(node, sink, backoff.until + backoff.length * kBackoffResetFactor);
    sink.Number(static_cast<std::uint64_t>(backoff.length.ns));
  }
  sink.Section(NodeId());
  sink.Node(preferred_leader_);
  if (IsPreferred(node, node.config().id)) {
    WriteRemaining(node, sink, next_probe_);
  }
  for (const NodeId voter : probe_acks_) {
    sink.Section(voter);
    sink.Number(1);
  }
  sink.Section(NodeId());
}

void PriorityPolicy::SerializeLeaderState(const Node& node, StateSink& sink) const {
  for (const auto& [id, requested] : requests_) {
    sink.Section(id);
    WriteRemaining(node, sink, requested + node.config().election_timeout);
  }
  sink.Section(NodeId());
}

NodeId BestSuccessor(const Node& node) {
  NodeId best;
  std::tuple<Index, bool, std::uint32_t> best_key;
  for (const auto& [id, progress] : node.peers()) {
    const Member& member = node.membership().membership.members.at(id);
    const std::tuple key = {progress.match_index(), !progress.short_of_space(), member.priority};
    if (member.voter && node.IsLive(id) && (best == NodeId() || key > best_key)) {
      best = id;
      best_key = key;
    }
  }
  return best;
}

bool SuccessorMayCommit(const Node& node, Index stuck) {
  bool misses_voter = false;
  for (const auto& [id, progress] : node.peers()) {
    if (node.IsLive(id) && progress.receives_snapshot()) {
      return false;  // a successor would start it again
    }
    misses_voter = misses_voter || (!node.IsLive(id) && node.membership().membership.IsVoter(id));
  }
  const NodeId successor = BestSuccessor(node);
  return misses_voter && successor != NodeId() && node.peers().at(successor).match_index() >= stuck;
}

bool SpacePolicy::Set(Shortage shortage) {
  return std::exchange(shortage_, shortage) != Shortage::kDisk && shortage == Shortage::kDisk;
}

bool SpacePolicy::WantsTransfer(const Node& node) const {
  return shortage_ == Shortage::kDisk && QuorumHasSpace(node);
}

bool SpacePolicy::RefusesGrowth(const Node& node) const {
  return is_short() || !QuorumHasSpace(node);
}

bool SpacePolicy::QuorumHasSpace(const Node& node) const {
  const bool all_have =
      !is_short() && std::none_of(node.peers().begin(), node.peers().end(),
                                  [](const auto& peer) { return peer.second.short_of_space(); });
  if (all_have) {
    return true;  // the fast path, taken for nearly every command
  }
  return ReachedByQuorum(node.membership().membership, [&](NodeId id) {
    return id == node.config().id ? !is_short() : !node.peers().at(id).short_of_space();
  });
}

}  // namespace lockstep::raft
