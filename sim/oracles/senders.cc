#include "sim/oracles/senders.h"

#include "core/raft/membership.h"
#include "core/raft/node.h"

namespace lockstep::sim {

bool IsStranger(const SimNode& node, const raft::Message& message) {
  return message.origin == kTwinOrigin || node.was_tried_alone() ||
         !node.replica().node().WhyItWaits().empty() || IsRemovedOrAnother(node, message);
}

bool IsRemovedOrAnother(const SimNode& node, const raft::Message& message) {
  const raft::Node& raft = node.replica().node();
  const auto has_other_files = [&](const raft::MembershipAt& at) {
    const raft::Member* sender = at.membership.Find(message.from);
    return sender != nullptr && sender->incarnation != Incarnation() &&
           sender->incarnation != message.incarnation;
  };
  return raft.committed_membership().membership.IsRemoved(message.from) ||
         has_other_files(raft.committed_membership()) || has_other_files(raft.membership());
}

bool LacksOrigin(const SimNode& node, const raft::Message& message) {
  return message.origin == Origin() &&
         node.replica().node().committed_membership().membership.origin != Origin();
}

}  // namespace lockstep::sim
