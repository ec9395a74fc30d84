// Simple tokens: 16 random letters, a hyphen, and the index of the entry that issued them. The replicated state
// holds only a hash of the letters.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_SIMPLE_TOKEN_H_
#define LOCKSTEP_SERVER_NODE_AUTH_SIMPLE_TOKEN_H_

#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "core/kv/auth_types.h"
#include "core/types.h"
#include "net/transport.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Returns nullopt if `token` is not in this format.
std::optional<kv::Credentials> ParseSimpleToken(std::string_view token);

// Blocks until the cluster has issued a token. Returns the token, or the error reply. Fills in `log_in.token_digest`.
std::variant<std::string, ReplyResult> IssueSimpleToken(const ServiceContext& node,
                                                        kv::LogIn log_in, Instant deadline);

// Authenticates calls to another member's peer port when peer certificates are not in use.
//
// Adds a short-lived root token to `call` if it needs one. Blocks. Returns false if the token could not be issued.
bool AddMemberToken(const ServiceContext& node, net::CallParameters* call);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_SIMPLE_TOKEN_H_
