// Node: how large its state is.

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

}  // namespace lockstep::raft
