// A unary Range whose response is larger than the replica hands out at once. Its keys are read page by page at one
// revision, twice: first for the length that precedes a gRPC message, then to be sent as the client takes them.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LARGE_RANGE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LARGE_RANGE_H_

#include "core/request_limits.h"
#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Null unless the read is of several keys in ascending order. `calls` must outlive the result.
// REQUIRES: `read.range` is set.
rpc::Continuation LargeRangeOf(const Read& read, MultiStepCalls* calls);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LARGE_RANGE_H_
