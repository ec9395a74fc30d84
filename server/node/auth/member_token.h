// How a member proves to another one's peer port that it is a member, where no certificate does.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_MEMBER_TOKEN_H_
#define LOCKSTEP_SERVER_NODE_AUTH_MEMBER_TOKEN_H_

#include "net/transport.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Adds a short-lived token of root to the call, if it needs one. Blocks; false if none was issued.
bool AddMemberToken(const ServiceContext& node, net::CallParameters* call);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_MEMBER_TOKEN_H_
