// GetUsage and GetActivity of the service lockstep.v1.Inspect (net/proto/inspect.proto).

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_INSPECT_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_INSPECT_SERVICE_H_

#include <functional>

#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

// `run` queues a task for the client port's thread.
RpcTable InspectRpcs(std::function<void(std::function<void()>)> run);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_INSPECT_SERVICE_H_
