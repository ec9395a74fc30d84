#include "core/raft/role_state.h"

#include "core/raft/node.h"

namespace lockstep::raft {

void SerializeRole(const RoleState& role, const Node& node, const PriorityPolicy& priorities,
                   Instant next_chunk, StateSink& sink) {
  sink.Number(role.index());
  const auto write_voters = [&](const std::set<NodeId>& granted) {
    for (const NodeId voter : granted) {
      sink.Section(voter);
      sink.Number(1);
    }
    sink.Section(NodeId());
  };
  if (const auto* follower = std::get_if<FollowerState>(&role)) {
    sink.Node(follower->leader);
    sink.Number(follower->matched.value);
    sink.Number(follower->acknowledged.value);
    sink.Number(follower->round);
    sink.Number(follower->leader_commit.value_or(Index()).value);
  } else if (const auto* pre = std::get_if<PreCandidateState>(&role)) {
    write_voters(pre->granted);
    write_voters(pre->votes);
  } else if (const auto* candidate = std::get_if<CandidateState>(&role)) {
    write_voters(candidate->granted);
    sink.Number(candidate->asked ? 1 : 0);
  } else {
    const auto& leader = std::get<LeaderState>(role);
    sink.Number(leader.first_own_index.value);
    sink.Number(leader.round);
    sink.Number(static_cast<std::uint64_t>((leader.next_heartbeat - node.now()).ns));
    leader.reads.TellState(sink);
    sink.Number(leader.lease_is_void ? 1 : 0);
    sink.Number(next_chunk > node.now() ? static_cast<std::uint64_t>((next_chunk - node.now()).ns)
                                        : 0);
    sink.Number(leader.time_at_election.value +
                static_cast<std::uint64_t>((node.now() - leader.since).ns));
    sink.Number(leader.appended.size());  // the last of the log
    sink.Number(leader.uncommitted_bytes);
    sink.Number(leader.transfer.has_value() ? 1 : 0);
    if (leader.transfer) {
      sink.Node(leader.transfer->target);
      sink.Number(leader.transfer->sent ? 1 : 0);
      sink.Number(static_cast<std::uint64_t>((leader.transfer->deadline - node.now()).ns));
    }
    priorities.SerializeLeaderState(node, sink);
    leader.learners.Serialize(sink);
    for (const auto& [peer, progress] : leader.peers) {
      sink.Section(peer);
      progress.TellState(node.config(), node.now(), sink);
    }
    sink.Section(NodeId());
  }
}

}  // namespace lockstep::raft
