#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/range_flags.h"
#include "server/tools/ctl/subcommands.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using Action = kv::AuthChange::Action;
using Kind = kv::AuthQuery::Kind;

// A command with subcommands.
class Group {
 public:
  Group(CLI::App& app, const char* name, const char* help, Subcommands* all)
      : app_(*app.add_subcommand(name, help)), all_(*all) {}

  // `words` are "USER" or "ROLE".
  CLI::App* Change(const char* name, const char* help, Action action,
                   const std::vector<std::string>& words,
                   const std::function<absl::Status(AuthChangeCommand&)>& complete = nullptr) {
    const auto command = std::make_shared<AuthChangeCommand>(AuthChangeCommand{{action}});
    CLI::App* const sub = app_.add_subcommand(name, help);
    for (const std::string& word : words) {
      const bool is_user = word == "USER";
      sub->add_option(word, is_user ? command->change.user : command->change.role,
                      is_user ? "User name." : "Role name.")
          ->required();
    }
    all_.push_back({sub, [command, complete]() -> absl::StatusOr<Command> {
                      LOCKSTEP_RETURN_IF_ERROR(complete ? complete(*command) : absl::OkStatus());
                      return *command;
                    }});
    return sub;
  }

  void Query(const char* name, const char* help, Kind kind, const char* word = nullptr) {
    const auto command = std::make_shared<AuthQueryCommand>(AuthQueryCommand{{kind}});
    CLI::App* const sub = app_.add_subcommand(name, help);
    if (word != nullptr) {
      sub->add_option(word, command->query.name, "Name of the user or role.")->required();
    }
    all_.push_back({sub, [command] { return *command; }});
  }

  // After all subcommands.
  void End() {
    all_.push_back({&app_, [name = app_.get_name()] {
                      return Invalid(
                          absl::StrCat(name, ": expected a subcommand; --help lists them"));
                    }});
  }

 private:
  CLI::App& app_;
  Subcommands& all_;
};

absl::Status AskForPassword(AuthChangeCommand& command) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      command.password, ReadPassword("New password of " + command.change.user, /*confirms=*/true));
  if (constexpr std::size_t kBytesMax = 72; command.password.value_or("").size() > kBytesMax) {
    return Invalid("the password has more than 72 bytes, which bcrypt cannot hash");
  }
  return command.password == "" ? Invalid("the password is empty") : absl::OkStatus();
}

void AddUsers(Group user) {
  const auto no_password = std::make_shared<bool>(false);
  user.Change(
          "add", "Add a user. The password is prompted for, or read from standard input.",
          Action::kAddUser, {"USER"},
          [no_password](AuthChangeCommand& command) {
            if (command.change.user.find(':') != std::string::npos) {
              return Invalid("user add: expected only the user name; the password is prompted for");
            }
            return *no_password ? absl::OkStatus() : AskForPassword(command);
          })
      ->add_flag("--no-password", *no_password,
                 "Create the user without a password; it authenticates with a client certificate "
                 "whose common name is the user name.");
  user.Change("delete", "Delete a user, with its tokens and sessions.", Action::kDeleteUser,
              {"USER"});
  user.Change("passwd", "Change a user's password and invalidate its tokens.",
              Action::kChangePassword, {"USER"}, AskForPassword);
  user.Change("grant-role", "Grant a role to a user.", Action::kGrantRole, {"USER", "ROLE"});
  user.Change("revoke-role", "Revoke a role from a user.", Action::kRevokeRole, {"USER", "ROLE"});
  user.Query("list", "List all users.", Kind::kUsers);
  user.Query("get", "Show the roles of a user.", Kind::kUser, "USER");
  user.End();
}

void AddPermissionChange(Group& role, const char* name, const char* help, Action action) {
  struct Arguments {
    std::string type = "read";
    std::vector<std::string> keys;
    RangeFlags range;
  };
  const auto a = std::make_shared<Arguments>();
  CLI::App* const sub = role.Change(
      name, help, action, {"ROLE"},
      [a, what = absl::StrCat("role ", name)](AuthChangeCommand& command) {
        LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t type,
                                  ParseChoice(what, a->type, {"read", "write", "readwrite"}));
        LOCKSTEP_ASSIGN_OR_RETURN(const kv::KeyRange keys, a->range.ResolveOne(what, a->keys));
        command.change.permission = {keys.key, keys.end, static_cast<kv::Permission::Type>(type)};
        return absl::OkStatus();
      });
  if (action == Action::kGrantPermission) {
    sub->add_option("TYPE", a->type, "Permission type: read, write or readwrite.")->required();
  }
  sub->add_option("KEY", a->keys, "Key, or the first key of a range.");
  a->range.AddTo(sub);
}

void AddRoles(Group role) {
  role.Change("add", "Add a role without permissions.", Action::kAddRole, {"ROLE"});
  role.Change("delete", "Delete a role and revoke it from its users.", Action::kDeleteRole,
              {"ROLE"});
  AddPermissionChange(role, "grant-permission", "Grant a role permission to read or write keys.",
                      Action::kGrantPermission);
  AddPermissionChange(role, "revoke-permission",
                      "Revoke a role's permission on exactly this key or range.",
                      Action::kRevokePermission);
  role.Query("list", "List all roles.", Kind::kRoles);
  role.Query("get", "Show the permissions of a role.", Kind::kRole, "ROLE");
  role.End();
}

}  // namespace

void AddAuthSubcommands(CLI::App& app, Subcommands* all) {
  Group auth(app, "auth", "Enable, disable or show authentication.", all);
  auth.Change("enable", "Enable authentication. The user root must exist and have the role root.",
              Action::kEnable, {});
  auth.Change("disable", "Disable authentication: every client gets full access.", Action::kDisable,
              {});
  auth.Query("status", "Show whether authentication is enabled.", Kind::kStatus);
  auth.End();
  AddUsers(Group(app, "user", "Manage users, their passwords and their roles.", all));
  AddRoles(Group(app, "role", "Manage roles and their permissions on keys.", all));
}

}  // namespace lockstep::server::ctl
