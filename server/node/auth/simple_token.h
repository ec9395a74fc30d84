// Simple tokens: 16 random letters, a dot, and the index of the entry that issued them. The replicated state
// holds only a digest of the letters.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_SIMPLE_TOKEN_H_
#define LOCKSTEP_SERVER_NODE_AUTH_SIMPLE_TOKEN_H_

#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "core/kv/auth_types.h"
#include "core/types.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Nullopt for a token of another form.
std::optional<kv::Credentials> ParseSimpleToken(std::string_view token);

// Blocks until the cluster has issued a token, and returns it or the reply that says why not. The digest of
// `log_in` is set here.
std::variant<std::string, ReplyResult> IssueSimpleToken(const ServiceContext& node,
                                                        kv::LogIn log_in, Instant deadline);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_SIMPLE_TOKEN_H_
