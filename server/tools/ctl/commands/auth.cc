// `lockstepctl auth`, `user` and `role`.

#include <CLI/CLI.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/kv/auth_types.h"
#include "server/node/base/text.h"
#include "server/node/etcd_files/records.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/limits.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using Action = kv::AuthChange::Action;
using Kind = kv::AuthQuery::Kind;

std::optional<net::Error> SendAuthChange(const kv::AuthChange& change,
                                         const std::optional<std::string>& password,
                                         net::Client& client) {
  switch (change.action) {
    case Action::kEnable:
      return client.AuthEnable().error();
    case Action::kDisable:
      return client.AuthDisable().error();
    case Action::kAddUser:
      return client.UserAdd(change.user, password).error();
    case Action::kDeleteUser:
      return client.UserDelete(change.user).error();
    case Action::kChangePassword:
      return client.UserChangePassword(change.user, password.value_or("")).error();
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
    case Action::kSetLimits:
      break;
  }
  CORE_ASSERT(false);
}

Printed PrintNames(const char* field, const google::protobuf::RepeatedPtrField<std::string>& names,
                   bool json) {
  Printed printed;
  for (const std::string& name : names) {
    printed.out += Quoted(name) + "\n";
  }
  if (json) {
    printed.out = OkJson().Raw(field, JsonArray(names, JsonString)).Line();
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
    printed.out = OkJson().Raw("permissions", JsonArray(role.perm(), to_json)).Line();
  }
  return printed;
}

// etcd and release 0.5 have no limits.
Printed PrintUser(net::Client& client, const std::string& name, bool json) {
  const auto user = client.UserGet(name);
  if (const std::optional<net::Error> error = user.error()) {
    return PrintIncomplete(*error, /*had_effect=*/false, json);
  }
  const auto limits = client.GetLimits(name);
  if (const std::optional<net::Error> error = limits.error();
      error && error->cause != net::ErrorCause::kUnimplemented) {
    return PrintIncomplete(*error, /*had_effect=*/false, json);
  }
  Printed printed = PrintNames("roles", user.value().roles(), json);
  if (!limits.done() || limits.value().users().empty()) {
    return printed;
  }
  if (json) {
    return PrintJson(OkJson()
                         .Raw("roles", JsonArray(user.value().roles(), JsonString))
                         .Number("node_id", limits.value().node_id())
                         .Raw("limits", LimitsJson(limits.value().users(0))));
  }
  printed.out += LimitsTable(limits.value());
  return printed;
}

Printed PrintAuthStatus(const pb::AuthStatusResponse& status, bool json) {
  if (json) {
    return PrintJson(
        OkJson().Bool("enabled", status.enabled()).Number("auth_revision", status.authrevision()));
  }
  return PrintLine(absl::StrCat(status.enabled() ? "enabled" : "disabled", ", auth revision ",
                                status.authrevision()));
}

// The positional arguments that a change begins with.
enum class Names : std::uint8_t { kNone, kUser, kRole, kUserAndRole };

class AuthChangeCommand : public Command {
 public:
  AuthChangeCommand(Action action, Names names) : change_{action}, names_(names) {}

  void DeclareFlags(CLI::App& app) override {
    if (names_ == Names::kUser || names_ == Names::kUserAndRole) {
      app.add_option("USER", change_.user, "User name.")->required();
    }
    if (names_ == Names::kRole || names_ == Names::kUserAndRole) {
      app.add_option("ROLE", change_.role, "Role name.")->required();
    }
  }

  Printed Run(const Context& context) override {
    if (const std::optional<net::Error> error =
            SendAuthChange(change_, password_, *context.client)) {
      return PrintIncomplete(*error, /*had_effect=*/false, context.json);
    }
    return context.json ? PrintJson(OkJson()) : PrintLine("ok");
  }

 protected:
  kv::AuthChange change_;  // without a password hash
  std::optional<std::string> password_;

 private:
  const Names names_;
};

// Implements `user add` and `user passwd`.
class PasswordCommand final : public AuthChangeCommand {
 public:
  explicit PasswordCommand(Action action) : AuthChangeCommand(action, Names::kUser) {}

  void DeclareFlags(CLI::App& app) override {
    AuthChangeCommand::DeclareFlags(app);
    if (change_.action == Action::kAddUser) {
      app.add_flag("--no-password", no_password_,
                   "Create the user without a password; it authenticates with a client certificate "
                   "whose common name is the user name.");
    }
  }

  absl::Status Parse(const Context&) override {
    if (change_.action == Action::kAddUser && change_.user.find(':') != std::string::npos) {
      return Invalid("user add: expected only the user name; the password is prompted for");
    }
    if (no_password_) {
      return absl::OkStatus();
    }
    LOCKSTEP_ASSIGN_OR_RETURN(password_,
                              ReadPassword("New password of " + change_.user, /*confirms=*/true));
    if (constexpr std::size_t kPasswordBytesMax = 72;
        password_.value_or("").size() > kPasswordBytesMax) {
      return Invalid("the password has more than 72 bytes, which bcrypt cannot hash");
    }
    return password_ == "" ? Invalid("the password is empty") : absl::OkStatus();
  }

 private:
  bool no_password_ = false;
};

// Implements `role grant-permission` and `role revoke-permission`.
class PermissionCommand final : public AuthChangeCommand {
 public:
  explicit PermissionCommand(Action action) : AuthChangeCommand(action, Names::kRole) {}

  void DeclareFlags(CLI::App& app) override {
    name_ = "role " + app.get_name();
    AuthChangeCommand::DeclareFlags(app);
    if (change_.action == Action::kGrantPermission) {
      app.add_option("TYPE", type_, "Permission type: read, write or readwrite.")->required();
    }
    app.add_option("KEY", keys_, "Key, or the first key of a range.");
    range_.AddTo(app);
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t type,
                              ParseChoice(name_, type_, {"read", "write", "readwrite"}));
    LOCKSTEP_ASSIGN_OR_RETURN(const kv::KeyRange keys, range_.ResolveOne(name_, keys_));
    change_.permission = {keys.key, keys.end, static_cast<kv::Permission::Type>(type)};
    return absl::OkStatus();
  }

 private:
  std::string name_;
  std::string type_ = "read";
  std::vector<std::string> keys_;
  RangeFlags range_;
};

class AuthQueryCommand final : public Command {
 public:
  explicit AuthQueryCommand(Kind kind) : kind_(kind) {}

  void DeclareFlags(CLI::App& app) override {
    if (kind_ == Kind::kUser || kind_ == Kind::kRole) {
      app.add_option(kind_ == Kind::kUser ? "USER" : "ROLE", name_, "Name of the user or role.")
          ->required();
    }
  }

  Printed Run(const Context& context) override {
    const bool json = context.json;
    const auto print = [json](const auto& outcome, auto print_value) {
      const std::optional<net::Error> error = outcome.error();
      return error ? PrintIncomplete(*error, /*had_effect=*/false, json)
                   : print_value(outcome.value(), json);
    };
    const auto print_roles = [](const auto& response, bool as_json) {
      return PrintNames("roles", response.roles(), as_json);
    };
    switch (kind_) {
      case Kind::kUsers:
        return print(context.client->UserList(), [](const auto& response, bool as_json) {
          return PrintNames("users", response.users(), as_json);
        });
      case Kind::kRoles:
        return print(context.client->RoleList(), print_roles);
      case Kind::kUser:
        return PrintUser(*context.client, name_, json);
      case Kind::kRole:
        return print(context.client->RoleGet(name_), PrintPermissions);
      default:
        return print(context.client->AuthStatus(), PrintAuthStatus);
    }
  }

 private:
  const Kind kind_;
  std::string name_;
};

constexpr char kAnySubcommand[] = "a subcommand; --help lists them";

}  // namespace

void AddAuth(CLI::App& app, CommandSet& commands) {
  CLI::App& auth =
      commands.AddFamily(app, "auth", "Enable, disable or show authentication.", kAnySubcommand);
  commands.Add<AuthChangeCommand>(
      auth, "enable", "Enable authentication. The user root must exist and have the role root.",
      Action::kEnable, Names::kNone);
  commands.Add<AuthChangeCommand>(auth, "disable",
                                  "Disable authentication: every client gets full access.",
                                  Action::kDisable, Names::kNone);
  commands.Add<AuthQueryCommand>(auth, "status", "Show whether authentication is enabled.",
                                 Kind::kStatus);
}

void AddUser(CLI::App& app, CommandSet& commands) {
  CLI::App& user = commands.AddFamily(
      app, "user", "Manage users, their passwords, roles and limits.", kAnySubcommand);
  commands.Add<PasswordCommand>(
      user, "add", "Add a user. The password is prompted for, or read from standard input.",
      Action::kAddUser);
  commands.Add<AuthChangeCommand>(user, "delete", "Delete a user, with its tokens and sessions.",
                                  Action::kDeleteUser, Names::kUser);
  commands.Add<PasswordCommand>(user, "passwd",
                                "Change a user's password and invalidate its tokens.",
                                Action::kChangePassword);
  commands.Add<AuthChangeCommand>(user, "grant-role", "Grant a role to a user.", Action::kGrantRole,
                                  Names::kUserAndRole);
  commands.Add<AuthChangeCommand>(user, "revoke-role", "Revoke a role from a user.",
                                  Action::kRevokeRole, Names::kUserAndRole);
  commands.Add<AuthQueryCommand>(user, "list", "List all users.", Kind::kUsers);
  commands.Add<AuthQueryCommand>(
      user, "get", "Show the roles of a user, and its limits with their use.", Kind::kUser);
  AddSetLimits(user, commands);
}

void AddRole(CLI::App& app, CommandSet& commands) {
  CLI::App& role = commands.AddFamily(app, "role", "Manage roles and their permissions on keys.",
                                      kAnySubcommand);
  commands.Add<AuthChangeCommand>(role, "add", "Add a role without permissions.", Action::kAddRole,
                                  Names::kRole);
  commands.Add<AuthChangeCommand>(role, "delete", "Delete a role and revoke it from its users.",
                                  Action::kDeleteRole, Names::kRole);
  commands.Add<PermissionCommand>(role, "grant-permission",
                                  "Grant a role permission to read or write keys.",
                                  Action::kGrantPermission);
  commands.Add<PermissionCommand>(role, "revoke-permission",
                                  "Revoke a role's permission on exactly this key or range.",
                                  Action::kRevokePermission);
  commands.Add<AuthQueryCommand>(role, "list", "List all roles.", Kind::kRoles);
  commands.Add<AuthQueryCommand>(role, "get", "Show the permissions of a role.", Kind::kRole);
}

}  // namespace lockstep::server::ctl
