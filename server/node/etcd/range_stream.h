// etcd's RangeStream: sends the result of a Range in chunks, so that neither side holds all keys in memory. The scan
// pauses while the client does not read.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_RANGE_STREAM_H_
#define LOCKSTEP_SERVER_NODE_ETCD_RANGE_STREAM_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the method. `calls` must outlive it.
void AddRangeStream(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_RANGE_STREAM_H_
