// Which messages a replica's parts listen to that read them beside raft::Node.

#ifndef LOCKSTEP_CORE_REPLICA_ENVELOPE_H_
#define LOCKSTEP_CORE_REPLICA_ENVELOPE_H_

#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

// Whether the message is for this node, and of its cluster.
inline bool IsOfThisCluster(const raft::Message& message, const raft::Node& node) {
  const Origin own = node.membership().membership.origin;
  const bool is_of_other_origin =
      own != Origin() && message.origin != Origin() && message.origin != own;
  return message.to == node.config().id && message.cluster == node.config().cluster &&
         !is_of_other_origin;
}

// Whether the message is for this node and its current term, and from the same cluster: one that was
// founded apart says nothing of this one's data. REQUIRES: `node` has received it.
inline bool IsOfThisTerm(const raft::Message& message, const raft::Node& node) {
  return message.term == node.current_term() && IsOfThisCluster(message, node);
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_ENVELOPE_H_
