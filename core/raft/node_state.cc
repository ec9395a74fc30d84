// Node: how large its state is, and which parts of it its future depends on.

#include <algorithm>

#include "core/assert.h"
#include "core/raft/node.h"

namespace lockstep::raft {

Sizes Node::GetSizes() const {
  Sizes sizes{.held_messages = held_.size(),
              .configurations = history_.size(),
              .unconfirmed_reads = forwarded_.size()};
  if (const auto* leader = std::get_if<Leader>(&role_)) {
    sizes.round_times = leader->round_times.size();
    sizes.uncommitted_entries = leader->appended.size();
    sizes.unconfirmed_reads += leader->reads.size();
  }
  return sizes;
}

void Node::TellState(StateSink& sink) const {
  CORE_ASSERT(!has_pending_);
  const auto told_relative = [&](WriteId id) {
    const WriteId persisted = durability_.persisted();
    return id > persisted ? id.value - persisted.value : 0;
  };
  sink.Node(config_.id);
  Tell(hard_state_, sink);
  log_.TellState(sink);
  sink.Number(membership().index.value);  // the entry is in the log, or committed
  sink.Number(committed_membership().index.value);
  sink.Text(EncodeMembership(committed_membership().membership));
  sink.Number((expelled_ ? 1U : 0U) | (blocks_election_ ? 2U : 0U));
  sink.Number(foreign_nodes_.origin_since().value);
  sink.Number(DiskStalls() ? 1 : 0);
  sink.Number((space_.is_short() ? 1U : 0U) | (space_.shortage() == Shortage::kDisk ? 2U : 0U));
  durability_.TellState(sink);
  sink.Number(commit_index_.value);
  receiver_.Serialize(current_term(), sink);
  sink.Number(retention_.covered().value);
  sink.Number(retention_.saves_space() ? 1 : 0);
  view_.Serialize(now_, config_.snapshot_kept, sink);
  sink.Number(told_relative(last_write_));
  sink.Number(told_relative(hard_state_write_));
  held_.Serialize(durability_.persisted(), sink);
  sink.Number(now_ >= election_deadline_ ? 1 : 0);
  const bool listens = HearsLeader();
  sink.Number(listens ? 1 : 0);
  if (listens) {
    sink.Node(heard_->leader);
  }
  if (config_.fast_failover || config_.early_election) {
    sink.Number((listens && heard_->refuses ? 1U : 0U) | (early_pre_votes_until_ > now_ ? 2U : 0U));
  }
  forwarded_.TellState(sink);
  priorities_.Serialize(*this, sink);
  sink.Number(role_.index());
  const auto tell_granted = [&](const std::set<NodeId>& granted) {
    for (const NodeId node : granted) {
      sink.Section(node);
      sink.Number(1);
    }
    sink.Section(NodeId());
  };
  if (const auto* follower = std::get_if<Follower>(&role_)) {
    sink.Node(follower->leader);
    sink.Number(follower->matched.value);
    sink.Number(follower->acknowledged.value);
    sink.Number(follower->round);
  } else if (const auto* pre = std::get_if<PreCandidate>(&role_)) {
    tell_granted(pre->granted);
    tell_granted(pre->votes);
  } else if (const auto* candidate = std::get_if<Candidate>(&role_)) {
    tell_granted(candidate->granted);
    sink.Number(candidate->asked ? 1 : 0);
  } else {
    const auto& leader = std::get<Leader>(role_);
    sink.Number(leader.first_own_index.value);
    sink.Number(leader.round);
    sink.Number(static_cast<std::uint64_t>((leader.next_heartbeat - now_).ns));
    leader.reads.TellState(sink);
    sink.Number(leader.lease_is_void ? 1 : 0);
    sink.Number(leader.next_part > now_ ? static_cast<std::uint64_t>((leader.next_part - now_).ns)
                                        : 0);
    sink.Number(leader.time_at_election.value +
                static_cast<std::uint64_t>((now_ - leader.since).ns));
    sink.Number(leader.appended.size());  // the last of the log
    sink.Number(leader.uncommitted_bytes);
    sink.Number(leader.transfer.has_value() ? 1 : 0);
    if (leader.transfer) {
      sink.Node(leader.transfer->target);
      sink.Number(leader.transfer->sent ? 1 : 0);
      sink.Number(static_cast<std::uint64_t>((leader.transfer->deadline - now_).ns));
    }
    priorities_.SerializeLeaderState(*this, sink);
    leader.learners.Serialize(sink);
    for (const auto& [peer, progress] : leader.peers) {
      sink.Section(peer);
      progress.TellState(config_, now_, sink);
    }
    sink.Section(NodeId());
  }
}

}  // namespace lockstep::raft
