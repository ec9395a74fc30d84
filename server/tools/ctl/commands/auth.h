// `lockstepctl auth`, `user` and `role`.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_AUTH_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_AUTH_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "core/kv/auth_types.h"

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

// `change` has no password hash.
struct AuthChangeCommand {
  kv::AuthChange change;
  std::optional<std::string> password = {};
};
struct AuthQueryCommand {
  kv::AuthQuery query;
};

Printed Run(const AuthChangeCommand& command, const Invocation& invocation, net::Client& client);
Printed Run(const AuthQueryCommand& command, const Invocation& invocation, net::Client& client);

// Asks on the terminal without echo, or else takes the first line of standard input.
absl::StatusOr<std::string> ReadPassword(const std::string& prompt, bool confirms);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_AUTH_H_
