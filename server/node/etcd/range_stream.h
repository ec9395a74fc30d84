// etcd's RangeStream: the answer of Range in parts, so that neither side holds all keys at once. A client
// that does not read on is not sent more.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_RANGE_STREAM_H_
#define LOCKSTEP_SERVER_NODE_ETCD_RANGE_STREAM_H_

#include "server/node/etcd/multi_step_call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Adds the method. `calls` must outlive it.
void AddRangeStream(MultiStepCalls* calls, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_RANGE_STREAM_H_
