#include "server/node/auth/member_token.h"

#include <string>
#include <variant>

#include "server/node/auth/simple_token.h"

namespace lockstep::server {

bool AddMemberToken(const ServiceContext& node, net::CallParameters* call) {
  if (node.verifies_peers || !node.dispatcher->auth_is_enabled()) {
    return true;
  }
  const auto issued = IssueSimpleToken(node,
                                       {.user = kv::kRoot,
                                        .password_hash = {},
                                        .token_digest = {},
                                        .time_to_live = node.thresholds.request_timeout * 2},
                                       call->deadline);
  const auto* const token = std::get_if<std::string>(&issued);
  if (token != nullptr) {
    call->headers.emplace_back("token", *token);
  }
  return token != nullptr;
}

}  // namespace lockstep::server
