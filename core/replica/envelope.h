// Message filters for the components of a replica that read messages outside raft::Node. An origin is a cluster's UUID,
// or 0 if it has none yet.

#ifndef LOCKSTEP_CORE_REPLICA_ENVELOPE_H_
#define LOCKSTEP_CORE_REPLICA_ENVELOPE_H_

#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

// Returns true if the message is addressed to this node, and comes from its cluster.
inline bool IsOfThisCluster(const raft::Message& message, const raft::Node& node) {
  const Origin own = node.membership().membership.origin;
  const bool is_of_other_origin =
      own != Origin() && message.origin != Origin() && message.origin != own;
  return message.to == node.config().id && message.cluster == node.config().cluster &&
         !is_of_other_origin;
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_ENVELOPE_H_
