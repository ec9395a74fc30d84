// gRPC's reflection service, by which tools discover a server's methods (net/proto/reflection_v1.proto).

#ifndef LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_

#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// Returns the v1 and v1alpha methods. They list the client port's services in the table of methods.
// REQUIRES: the services' descriptors are linked in.
Methods ReflectionMethods();

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_
