#include "server/tools/ctl/commands/auth.h"

#include <unistd.h>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/node/etcd_files/auth_records.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/output/json.h"

namespace lockstep::server::ctl {
namespace {

using Action = kv::AuthChange::Action;
using Kind = kv::AuthQuery::Kind;

std::optional<net::Error> Send(const AuthChangeCommand& command, net::Client& client) {
  const kv::AuthChange& change = command.change;
  switch (change.action) {
    case Action::kEnable:
      return client.AuthEnable().error();
    case Action::kDisable:
      return client.AuthDisable().error();
    case Action::kAddUser:
      return client.UserAdd(change.user, command.password).error();
    case Action::kDeleteUser:
      return client.UserDelete(change.user).error();
    case Action::kChangePassword:
      return client.UserChangePassword(change.user, command.password.value_or("")).error();
    case Action::kGrantRole:
      return client.UserGrantRole(change.user, change.role).error();
    case Action::kRevokeRole:
      return client.UserRevokeRole(change.user, change.role).error();
    case Action::kAddRole:
      return client.RoleAdd(change.role).error();
    case Action::kDeleteRole:
      return client.RoleDelete(change.role).error();
    case Action::kGrantPermission: {
      authpb::Permission permission;
      etcd_files::Encode(change.permission, &permission);
      return client.RoleGrantPermission(change.role, permission).error();
    }
    case Action::kRevokePermission:
      return client
          .RoleRevokePermission(change.role, {change.permission.key, change.permission.end})
          .error();
  }
  CORE_ASSERT(false);
}

Printed PrintAuthFailure(net::Error error, bool json) {
  // What a leader of this release and one of release 0.2 respond during a rolling upgrade.
  if (absl::StrContains(error.text, "not capable") ||
      absl::StrContains(error.text, "it is no command")) {
    error.text += "; users and roles need release 0.3 on all members: finish the upgrade first";
  } else if (absl::StrContains(error.text, "runs an earlier release")) {
    error.text += "; users and roles need release 0.3: if a member is older, finish the upgrade";
  }
  return PrintIncomplete(error, /*had_effect=*/false, json);
}

Printed PrintNames(const char* field, const google::protobuf::RepeatedPtrField<std::string>& names,
                   bool json) {
  Printed printed;
  for (const std::string& name : names) {
    printed.out += Quoted(name) + "\n";
  }
  if (json) {
    printed.out = Json().Bool("ok", true).Raw(field, JsonArray(names, JsonString)).Object() + "\n";
  }
  return printed;
}

const char* TypeOf(const authpb::Permission& permission) {
  return permission.permtype() == authpb::Permission::READ    ? "read"
         : permission.permtype() == authpb::Permission::WRITE ? "write"
                                                              : "readwrite";
}

Printed PrintPermissions(const pb::AuthRoleGetResponse& role, bool json) {
  Printed printed;
  for (const authpb::Permission& each : role.perm()) {
    const std::string& end = each.range_end();
    absl::StrAppend(&printed.out, TypeOf(each), " ", Quoted(each.key()),
                    end.empty()         ? ""
                    : end == kv::kNoEnd ? " --from-key"
                                        : " --range-end " + Quoted(end),
                    "\n");
  }
  if (json) {
    const auto to_json = [](const authpb::Permission& each) {
      return Json()
          .Text("type", TypeOf(each))
          .Bytes("key", each.key())
          .Bytes("range_end", each.range_end())
          .Object();
    };
    printed.out =
        Json().Bool("ok", true).Raw("permissions", JsonArray(role.perm(), to_json)).Object() + "\n";
  }
  return printed;
}

Printed PrintStatus(const pb::AuthStatusResponse& status, bool json) {
  return {ExitCode::kOk,
          json ? Json().Bool("ok", true)
                         .Bool("enabled", status.enabled())
                         .Number("auth_revision", status.authrevision())
                         .Object() +
                     "\n"
               : absl::StrCat(status.enabled() ? "enabled" : "disabled", ", auth revision ",
                              status.authrevision(), "\n"),
          ""};
}

// Without its line end. Nullopt if the input has ended.
std::optional<std::string> ReadLine() {
  std::string line;
  char byte = 0;
  // Byte by byte: the rest of the input belongs to the command.
  while (read(STDIN_FILENO, &byte, 1) == 1 && byte != '\n') {
    line += byte;
  }
  if (line.ends_with('\r')) {
    line.pop_back();
  }
  return line.empty() && byte != '\n' ? std::nullopt : std::optional(line);
}

}  // namespace

Printed Run(const AuthChangeCommand& command, const Invocation& invocation, net::Client& client) {
  if (const std::optional<net::Error> error = Send(command, client)) {
    return PrintAuthFailure(*error, invocation.json);
  }
  return {ExitCode::kOk, invocation.json ? Json().Bool("ok", true).Object() + "\n" : "ok\n", ""};
}

Printed Run(const AuthQueryCommand& command, const Invocation& invocation, net::Client& client) {
  const bool json = invocation.json;
  const auto print = [json](const auto& outcome, auto print_value) {
    const std::optional<net::Error> error = outcome.error();
    return error ? PrintAuthFailure(*error, json) : print_value(outcome.value(), json);
  };
  const auto print_roles = [](const auto& response, bool as_json) {
    return PrintNames("roles", response.roles(), as_json);
  };
  switch (command.query.kind) {
    case Kind::kUsers:
      return print(client.UserList(), [](const auto& response, bool as_json) {
        return PrintNames("users", response.users(), as_json);
      });
    case Kind::kRoles:
      return print(client.RoleList(), print_roles);
    case Kind::kUser:
      return print(client.UserGet(command.query.name), print_roles);
    case Kind::kRole:
      return print(client.RoleGet(command.query.name), PrintPermissions);
    default:
      return print(client.AuthStatus(), PrintStatus);
  }
}

absl::StatusOr<std::string> ReadPassword(const std::string& prompt, bool confirms) {
  if (isatty(STDIN_FILENO) == 0) {
    const std::optional<std::string> line = ReadLine();
    if (!line) {
      return absl::InvalidArgumentError("no password on standard input: give it as the first line");
    }
    return *line;
  }
  const auto ask = [](const std::string& text) {
    const char* const typed =
        getpass(text.c_str());  // NOLINT(concurrency-mt-unsafe): no thread runs yet
    return std::string(typed == nullptr ? "" : typed);
  };
  std::string password = ask(prompt + ": ");
  if (confirms && ask("Repeat the password: ") != password) {
    return absl::InvalidArgumentError("the passwords differ");
  }
  return password;
}

}  // namespace lockstep::server::ctl
