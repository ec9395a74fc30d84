// Authenticates calls to another member's peer port when peer certificates are not in use.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_MEMBER_TOKEN_H_
#define LOCKSTEP_SERVER_NODE_AUTH_MEMBER_TOKEN_H_

#include "net/transport.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Adds a short-lived root token to `call` if it needs one. Blocks. Returns false if the token could not be issued.
bool AddMemberToken(const ServiceContext& node, net::CallParameters* call);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_MEMBER_TOKEN_H_
