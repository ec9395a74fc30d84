#include "core/raft/space_policy.h"

#include <algorithm>
#include <utility>

#include "core/raft/node.h"

namespace lockstep::raft {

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
