// An administrator changes users, roles and alarms.

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "server/node/etcd_files/records.h"
#include "sim/workload/scripts/auth_checker.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

using AuthAction = kv::AuthChange::Action;

// The result's `password_hash` holds the plaintext password.
kv::AuthChange DrawChange(User& user) {
  const ModelAuth& auth = user.world.judge.reference().auth();
  kv::AuthChange change{
      .user = DrawUserName(user), .role = DrawRoleName(user), .password_hash = DrawPassword(user)};
  if (!user.OneIn(8)) {
    // Prefer the next step toward a cluster with authentication, users and roles.
    change.user = auth.is_enabled ? change.user : kv::kRoot;
    change.role = auth.is_enabled ? change.role : kv::kRoot;
    if (!auth.users.contains(change.user)) {
      change.action = AuthAction::kAddUser;
      change.no_password = user.OneIn(8);
      return change;
    }
    if (!auth.is_enabled) {
      change.action = auth.users.at(kv::kRoot).roles.contains(kv::kRoot) ? AuthAction::kEnable
                                                                         : AuthAction::kGrantRole;
      return change;
    }
    if (!auth.roles.contains(change.role)) {
      change.action = AuthAction::kAddRole;
      return change;
    }
  }
  using enum kv::AuthChange::Action;
  constexpr AuthAction kFrequent[] = {kGrantPermission, kGrantPermission, kGrantPermission,
                                      kGrantRole,       kGrantRole,       kRevokePermission,
                                      kRevokeRole,      kChangePassword};
  change.action =
      user.OneIn(6)
          ? static_cast<AuthAction>(user.random.Between(1, static_cast<int>(kRevokePermission)))
          : kFrequent[user.random.Below(std::size(kFrequent))];
  const kv::KeyRange keys = DrawGuardedKeys(user, /*may_be_open=*/true);
  change.permission = {keys.key, user.OneIn(20) ? "a" : keys.end,
                       static_cast<kv::Permission::Type>(user.random.Below(3))};
  if (const auto role = auth.roles.find(change.role);
      change.action == kRevokePermission && role != auth.roles.end() && !role->second.empty()) {
    change.permission = role->second[user.random.Below(role->second.size())];
  }
  if (change.action == kAddRole && user.OneIn(4)) {
    change.role.clear();
  }
  return change;
}

template <class Request>
Request Named(const std::string& name) {
  Request request;
  request.set_name(name);
  return request;
}
template <class Request>
Request OfRole(const std::string& role) {
  Request request;
  request.set_role(role);
  return request;
}

// Removes salts and tokens, which the model cannot predict.
ModelAuth Comparable(ModelAuth auth) {
  auth.tokens.clear();
  for (auto& [name, each] : auth.users) {
    each.password_hash.erase(0, each.password_hash.find('$') + 1);
  }
  return auth;
}

// All responses have only a header.
void SendChange(User& user, AuthChecker& checker, const kv::AuthChange& change,
                const std::string& name, const google::protobuf::Message& request) {
  const bool hashes =
      change.action == AuthAction::kAddUser || change.action == AuthAction::kChangePassword;
  const auto called = checker.Call<pb::AuthEnableResponse>("/etcdserverpb.Auth/" + name, request,
                                                           {{Need::kRoot}}, /*is_local=*/hashes);
  const std::optional<kv::CommandError> error = AuthErrorOf(called.status.text);
  if (IsDenial(error) || error == kv::CommandError::kNoSpaceAlarm) {
    return;
  }
  if (!called.ok() && !error) {
    user.CheckUnavailable(called, pb::AuthEnableRequest());
    return;
  }
  // Some state during the call must explain the result. After a success, a later state must show the change.
  std::vector<ModelAuth> expected;
  const bool fits = checker.AnyDuringCall([&](const ModelAuth& auth) {
    ModelAuth after = auth;
    std::optional<kv::CommandError> result = auth.Denies(checker.credentials(), {{Need::kRoot}});
    result = result ? result : after.Execute(change);
    if (!result) {
      expected.push_back(Comparable(after));
    }
    return error ? result == error : std::ranges::count(expected, Comparable(auth)) > 0;
  });
  user.Require(fits, kPermissionsHold, called.start,
               name + " for '" + change.user + "' and '" + change.role +
                   "' contradicts the model: \"" + called.status.text + "\"",
               called.response);
}

}  // namespace

void ChangeUsers(User& user, AuthChecker& checker, const kv::AuthChange& change) {
  const auto send = std::bind_front(SendChange, std::ref(user), std::ref(checker), change);
  const auto& [action, name, role, password, no_password, permission] = change;
  switch (action) {
    case AuthAction::kEnable:
      return send("AuthEnable", pb::AuthEnableRequest());
    case AuthAction::kDisable:
      return send("AuthDisable", pb::AuthDisableRequest());
    case AuthAction::kAddUser: {
      auto request = Named<pb::AuthUserAddRequest>(name);
      request.set_password(password);
      request.set_hashedpassword("ignored");
      request.mutable_options()->set_no_password(no_password);
      return send("UserAdd", request);
    }
    case AuthAction::kDeleteUser:
      return send("UserDelete", Named<pb::AuthUserDeleteRequest>(name));
    case AuthAction::kChangePassword: {
      auto request = Named<pb::AuthUserChangePasswordRequest>(name);
      if (user.OneIn(4)) {
        request.set_hashedpassword(
            absl::Base64Escape(user.UniqueValue().substr(0, 16) + "$" + password));
      } else {
        request.set_password(password);
      }
      return send("UserChangePassword", request);
    }
    case AuthAction::kGrantRole: {
      auto request = OfRole<pb::AuthUserGrantRoleRequest>(role);
      request.set_user(name);
      return send("UserGrantRole", request);
    }
    case AuthAction::kRevokeRole: {
      auto request = OfRole<pb::AuthUserRevokeRoleRequest>(role);
      request.set_name(name);
      return send("UserRevokeRole", request);
    }
    case AuthAction::kAddRole:
      return send("RoleAdd", Named<pb::AuthRoleAddRequest>(role));
    case AuthAction::kDeleteRole:
      return send("RoleDelete", OfRole<pb::AuthRoleDeleteRequest>(role));
    case AuthAction::kGrantPermission: {
      auto request = Named<pb::AuthRoleGrantPermissionRequest>(role);
      server::etcd_files::Encode(permission, request.mutable_perm());
      return send("RoleGrantPermission", request);
    }
    case AuthAction::kRevokePermission: {
      auto request = OfRole<pb::AuthRoleRevokePermissionRequest>(role);
      request.set_key(permission.key);
      request.set_range_end(permission.end);
      return send("RoleRevokePermission", request);
    }
  }
}

void AdministerUsers(User& user) {
  AuthChecker checker(user);
  if (user.OneIn(5)) {
    checker.DrawIdentity();
  }
  for (std::int64_t left = user.random.Between(1, 3); left > 0; --left) {
    ChangeUsers(user, checker, DrawChange(user));
  }
}

void RaiseAlarm(User& user) {
  AuthChecker checker(user);
  if (user.OneIn(5)) {
    checker.DrawIdentity();
  }
  const kv::Alarm alarm{{1 + user.random.Below(2)},
                        user.OneIn(2) ? kv::Alarm::Type::kNoSpace : kv::Alarm::Type::kCorrupt};
  pb::AlarmRequest request;
  request.set_memberid(alarm.member.value);
  request.set_alarm(static_cast<pb::AlarmType>(alarm.type));
  for (const bool raises : {true, false}) {
    request.set_action(raises ? pb::AlarmRequest::ACTIVATE : pb::AlarmRequest::DEACTIVATE);
    const auto called = checker.Call<pb::AlarmResponse>("/etcdserverpb.Maintenance/Alarm", request,
                                                        {{Need::kRoot}}, /*is_local=*/true);
    user.Require(!called.ok() || checker.AnyDuringCall([&](const ModelAuth& auth) {
      return auth.alarms.contains(alarm) == raises;
    }),
                 "permissions", called.start, "the alarms do not reflect", request);
    pb::PutRequest put;
    put.set_key(DrawGuardedKey(user));
    const auto written =
        checker.Call<pb::PutResponse>("/etcdserverpb.KV/Put", put, {{Need::kWrite, {put.key()}}});
    user.Require(!written.ok() || checker.AnyDuringCall(
                                      [](const ModelAuth& auth) { return auth.alarms.empty(); }),
                 "permissions", written.start, "an alarm was active during", put);
    if (AuthErrorOf(written.status.text) == kv::CommandError::kCorruptAlarm) {
      user.world.probes.Count(Probe::kRefusedByAlarm);
    }
  }
}

}  // namespace lockstep::sim
