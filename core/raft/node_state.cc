// Node: how large its state is, and which parts of it its future depends on.

#include "core/raft/node.h"

namespace lockstep::raft {

Sizes Node::GetSizes() const {
  Sizes sizes{.held_messages = writer_.held(),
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
  writer_.durability().TellState(sink);
  sink.Number(commit_index_.value);
  receiver_.Serialize(current_term(), sink);
  sink.Number(retention_.covered().value);
  sink.Number(retention_.saves_space() ? 1 : 0);
  sender_.Serialize(now_, config_.snapshot_kept, sink);
  writer_.Serialize(sink);
  sink.Number(now_ >= election_deadline_ ? 1 : 0);
  detector_.Serialize(*this, sink);
  forwarded_.TellState(sink);
  priorities_.Serialize(*this, sink);
  SerializeRole(role_, *this, priorities_, sender_.next_chunk(), sink);
}

}  // namespace lockstep::raft
