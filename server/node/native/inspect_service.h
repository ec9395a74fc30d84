// GetUsage and GetActivity of the service lockstep.v1.Inspect (net/proto/inspect.proto).

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_INSPECT_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_INSPECT_SERVICE_H_

#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

RpcTable InspectRpcs();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_INSPECT_SERVICE_H_
