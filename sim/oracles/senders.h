// Whose messages a node may ignore, so that no oracle holds that against it.

#ifndef LOCKSTEP_SIM_ORACLES_SENDERS_H_
#define LOCKSTEP_SIM_ORACLES_SENDERS_H_

#include "core/raft/message.h"
#include "sim/machine/node.h"

namespace lockstep::sim {

// Whether the replica of `node` is right to ignore the sender: that is no member, or has lost its
// files, or the node itself wants to found a cluster beside one. REQUIRES: node.running().
bool IsStranger(const SimNode& node, const raft::Message& message);

// Whether the sender is no member any more, or has other files than the member.
bool IsRemovedOrAnother(const SimNode& node, const raft::Message& message);

// Whether the sender's log ends before the cluster's origin, which is committed here: a candidate
// without it cannot win, and may be another cluster's.
bool LacksOrigin(const SimNode& node, const raft::Message& message);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_SENDERS_H_
