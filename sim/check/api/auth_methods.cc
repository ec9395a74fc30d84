// The model of etcd's Auth service.

#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"
#include "sim/check/api/step.h"
#include "sim/machine/sim_crypto.h"

namespace lockstep::sim {
namespace {
namespace auth_methods {

using Action = kv::AuthChange::Action;

void Change(ApiStep& step, const kv::AuthChange& change) {
  step.RequirePermission({{Need::kRoot}});
  ModelAuth changed = step.before.auth();
  const ModelAuth::Error error = changed.Execute(change);
  step.Require(!error, ToApiError(error));
  changed.tokens = step.after.auth().tokens;  // some may have expired
  step.Expect(changed == step.after.auth(),
              "an entry during the call has made exactly this change");
}

std::string HashIn(const ApiState& state, const std::string& user) {
  return state.auth().users.contains(user) ? state.auth().users.at(user).password_hash : "";
}

// The member chooses the salt.
std::string NewHash(const ApiStep& step, const std::string& user, const std::string& password) {
  const std::string stored = HashIn(step.after, user);
  return SimCrypto::IsHashOf(stored, password) ? stored : "$" + password;
}

void AuthEnable(ApiStep& step, const pb::AuthEnableRequest&, pb::AuthEnableResponse&) {
  Change(step, {Action::kEnable});
}

void AuthDisable(ApiStep& step, const pb::AuthDisableRequest&, pb::AuthDisableResponse&) {
  Change(step, {Action::kDisable});
}

void UserAdd(ApiStep& step, const pb::AuthUserAddRequest& request,
             pb::AuthUserAddResponse& response) {
  step.RequireLocalPermission(Need::kRoot);
  step.AllowLaterHeader(response);
  Change(step,
         {Action::kAddUser, request.name(), "", NewHash(step, request.name(), request.password()),
          request.options().no_password()});
}

void UserChangePassword(ApiStep& step, const pb::AuthUserChangePasswordRequest& request,
                        pb::AuthUserChangePasswordResponse& response) {
  step.RequireLocalPermission(Need::kRoot);
  step.AllowLaterHeader(response);
  std::string hash = NewHash(step, request.name(), request.password());
  if (request.password().empty()) {
    step.Require(request.hashedpassword().size() % 4 == 0 &&
                     absl::Base64Unescape(request.hashedpassword(), &hash),
                 ApiError::kNoPassword);
  }
  Change(step, {Action::kChangePassword, request.name(), "", hash});
}

void UserDelete(ApiStep& step, const pb::AuthUserDeleteRequest& request,
                pb::AuthUserDeleteResponse&) {
  Change(step, {Action::kDeleteUser, request.name()});
}

void UserGrantRole(ApiStep& step, const pb::AuthUserGrantRoleRequest& request,
                   pb::AuthUserGrantRoleResponse&) {
  Change(step, {Action::kGrantRole, request.user(), request.role()});
}

void UserRevokeRole(ApiStep& step, const pb::AuthUserRevokeRoleRequest& request,
                    pb::AuthUserRevokeRoleResponse&) {
  Change(step, {Action::kRevokeRole, request.name(), request.role()});
}

void RoleAdd(ApiStep& step, const pb::AuthRoleAddRequest& request, pb::AuthRoleAddResponse&) {
  Change(step, {.action = Action::kAddRole, .role = request.name()});
}

void RoleDelete(ApiStep& step, const pb::AuthRoleDeleteRequest& request,
                pb::AuthRoleDeleteResponse&) {
  Change(step, {.action = Action::kDeleteRole, .role = request.role()});
}

void RoleRevokePermission(ApiStep& step, const pb::AuthRoleRevokePermissionRequest& request,
                          pb::AuthRoleRevokePermissionResponse&) {
  Change(step, {.action = Action::kRevokePermission,
                .role = request.role(),
                .permission = {request.key(), request.range_end()}});
}

void RoleGrantPermission(ApiStep& step, const pb::AuthRoleGrantPermissionRequest& request,
                         pb::AuthRoleGrantPermissionResponse&) {
  const authpb::Permission& wanted = request.perm();
  step.Require(request.has_perm(), ApiError::kNoPermissionGiven);
  if (step.Require(authpb::Permission::Type_IsValid(wanted.permtype()),
                   ApiError::kInvalidAuthChange)) {
    Change(step, {.action = Action::kGrantPermission,
                  .role = request.name(),
                  .permission = {wanted.key(), wanted.range_end(),
                                 static_cast<kv::Permission::Type>(wanted.permtype())}});
  }
}

void Authenticate(ApiStep& step, const pb::AuthenticateRequest& request,
                  pb::AuthenticateResponse& response) {
  const ModelAuth& auth = step.before.auth();
  const std::string& name = request.name();
  step.Require(auth.is_enabled, ApiError::kAuthNotEnabled);
  step.Require(!auth.users.contains(name) || !auth.users.at(name).no_password,
               ApiError::kNoPassword);
  step.Require(SimCrypto::IsHashOf(HashIn(step.before, name), request.password()),
               ApiError::kAuthFailed);
  step.AllowLaterHeader(response);
  const std::string& token = step.Observed(response).token();
  response.set_token(token);
  if (const std::optional<server::JwtClaims> claims = SimCrypto::ClaimsOf(token)) {
    step.Expect(claims->user == name && claims->revision == auth.revision,
                "the JWT has the user and the auth revision");
  } else if (step.ExpectResult<kv::TokenIssued>() != nullptr) {
    const ModelAuth::Token& issued = step.after.auth().tokens.at(step.after.index.value);
    step.Expect(
        token.substr(token.find_last_of(".-") + 1) == absl::StrCat(step.after.index.value) &&
            issued.user == name && !absl::StrContains(token, issued.digest),
        "the token names its entry, which has its user and only its digest");
  }
}

void AuthStatus(ApiStep& step, const pb::AuthStatusRequest&, pb::AuthStatusResponse& response) {
  const ModelAuth& auth = step.before.auth();
  step.Require(auth.Denies(step.call.sender, {{Need::kValidToken}}) != Reason::kInvalidToken,
               ApiError::kInvalidToken);
  response.set_enabled(auth.is_enabled);
  response.set_authrevision(auth.revision);
}

void UserList(ApiStep& step, const pb::AuthUserListRequest&, pb::AuthUserListResponse& response) {
  step.RequirePermission({{Need::kRoot}});
  for (const auto& [name, user] : step.before.auth().users) {
    response.add_users(name);
  }
}

void RoleList(ApiStep& step, const pb::AuthRoleListRequest&, pb::AuthRoleListResponse& response) {
  step.RequirePermission({{Need::kRoot}});
  for (const auto& [name, permissions] : step.before.auth().roles) {
    response.add_roles(name);
  }
}

void UserGet(ApiStep& step, const pb::AuthUserGetRequest& request,
             pb::AuthUserGetResponse& response) {
  const ModelAuth& auth = step.before.auth();
  step.RequirePermission(
      {{auth.NameOf(step.call.sender) == request.name() ? Need::kUser : Need::kRoot}});
  if (step.Require(auth.users.contains(request.name()), ApiError::kUserNotFound)) {
    for (const std::string& role : auth.users.at(request.name()).roles) {
      response.add_roles(role);
    }
  }
}

void RoleGet(ApiStep& step, const pb::AuthRoleGetRequest& request,
             pb::AuthRoleGetResponse& response) {
  const ModelAuth& auth = step.before.auth();
  const auto caller = auth.users.find(auth.NameOf(step.call.sender));
  const bool is_own = caller != auth.users.end() && caller->second.roles.contains(request.role());
  step.RequirePermission({{is_own ? Need::kUser : Need::kRoot}});
  if (!step.Require(auth.roles.contains(request.role()), ApiError::kRoleNotFound)) {
    return;
  }
  const std::vector<kv::Permission> everything = {
      {"", std::string(kv::kNoEnd), kv::Permission::Type::kReadWrite}};
  for (const kv::Permission& each :
       request.role() == "root" ? everything : auth.roles.at(request.role())) {
    authpb::Permission& permission = *response.add_perm();
    permission.set_permtype(static_cast<authpb::Permission::Type>(each.type));
    permission.set_key(each.key);
    permission.set_range_end(each.end);
  }
}

}  // namespace auth_methods
}  // namespace

std::vector<MethodModel> AuthMethods() {
  return {
      {methods::kAuthEnable.path, auth_methods::AuthEnable},
      {methods::kAuthDisable.path, auth_methods::AuthDisable},
      {methods::kAuthStatus.path, auth_methods::AuthStatus},
      {methods::kAuthenticate.path, auth_methods::Authenticate},
      {methods::kUserAdd.path, auth_methods::UserAdd},
      {methods::kUserGet.path, auth_methods::UserGet},
      {methods::kUserList.path, auth_methods::UserList},
      {methods::kUserDelete.path, auth_methods::UserDelete},
      {methods::kUserChangePassword.path, auth_methods::UserChangePassword},
      {methods::kUserGrantRole.path, auth_methods::UserGrantRole},
      {methods::kUserRevokeRole.path, auth_methods::UserRevokeRole},
      {methods::kRoleAdd.path, auth_methods::RoleAdd},
      {methods::kRoleGet.path, auth_methods::RoleGet},
      {methods::kRoleList.path, auth_methods::RoleList},
      {methods::kRoleDelete.path, auth_methods::RoleDelete},
      {methods::kRoleGrantPermission.path, auth_methods::RoleGrantPermission},
      {methods::kRoleRevokePermission.path, auth_methods::RoleRevokePermission},
  };
}

}  // namespace lockstep::sim
