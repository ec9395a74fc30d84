// Calls that scan a range at one revision. They read in pages, so that the replica can do other work in between, and
// the range is never fully in memory. A scan pauses while its client does not read, and fails if its revision is
// compacted meanwhile.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_SCANS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_SCANS_H_

#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// Returns RangeStream, HashKV and Hash. `calls` must outlive them.
RpcTable ScanRpcs(MultiStepCalls* calls);

// Whether `range` reads a range of keys in ascending key order.
bool CanScan(const kv::Range& range);
// Returns a handler that scans and sends the response of a unary Range that exceeds the replica's limit for one read.
// REQUIRES: CanScan(*read.range); `calls` outlives the result.
rpc::Continuation LargeRangeOf(const Read& read, MultiStepCalls* calls);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_SCANS_H_
