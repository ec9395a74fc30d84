// Differing digests are reported also where no majority can say which is right, and never in a
// cluster whose data nobody has altered.

#ifndef LOCKSTEP_SIM_ORACLES_DISPUTES_H_
#define LOCKSTEP_SIM_ORACLES_DISPUTES_H_

#include "core/raft/message.h"
#include "core/replica.h"

namespace lockstep::sim {

// Both throw Violation.

// `replica` has handled `message`, of its term and from a member, and its effects were taken.
void CheckDisputeIsReported(const Replica& replica, const ReplicaConfig& config,
                            const raft::Message& message);

// `message` is sent in a cluster whose replicas all hold the right data.
void CheckNoDispute(const raft::Message& message);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_DISPUTES_H_
