// gRPC's reflection service, by which tools learn what a server can be asked for
// (net/proto/reflection_v1.proto).

#ifndef LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_

#include <string>
#include <vector>

#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// Tells of `services`, such as "lockstep.v1.Kv", and of itself, under its newer and its older name.
// REQUIRES: their descriptors are linked in.
void AddReflection(std::vector<std::string> services, Methods* methods);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_REFLECTION_H_
