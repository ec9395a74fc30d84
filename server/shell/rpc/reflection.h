// gRPC's reflection service, by which tools discover a server's methods (net/proto/reflection_v1.proto).

#ifndef LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_

#include <string>
#include <vector>

#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// Adds the v1 and v1alpha methods, which list themselves and `services`, such as "lockstep.v1.Kv".
// REQUIRES: the services' descriptors are linked in.
void AddReflection(std::vector<std::string> services, Methods* methods);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_
