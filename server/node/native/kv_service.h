// The lockstep.v1.Kv service: decodes and validates requests, submits them to the dispatcher, and encodes the replies.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_

#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

RpcTable NativeKvRpcs();

// Returns the error for a write that looks like a retry, but whose sequence number was used with another method.
absl::Status SequenceReusedError();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_
