// The service lockstep.v1.Limits (net/proto/limits.proto).

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_LIMITS_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_LIMITS_SERVICE_H_

#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

RpcTable LimitsRpcs();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_LIMITS_SERVICE_H_
