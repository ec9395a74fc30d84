// A unary Range whose response exceeds the replica's limit for one read. The keys are scanned twice at one revision:
// first to compute the length prefix of the gRPC message, then to send them as the client reads.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LARGE_RANGE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LARGE_RANGE_H_

#include "core/request_limits.h"
#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Returns the continuation that streams `read`, or null unless it reads a key range in ascending key order.
// REQUIRES: `read.range` is set; `calls` outlives the result.
rpc::Continuation LargeRangeOf(const Read& read, MultiStepCalls* calls);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LARGE_RANGE_H_
