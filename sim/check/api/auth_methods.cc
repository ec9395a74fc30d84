// The model of etcd's Auth service, and of lockstep.v1.Limits.

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/kv/auth/limits.h"
#include "net/proto/limits.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/check/api/step.h"
#include "sim/check/model/model_limits.h"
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

void SetLimits(ApiStep& step, const v1::SetLimitsRequest& request, v1::SetLimitsResponse&) {
  kv::AuthChange change{.action = Action::kSetLimits, .user = request.user()};
  step.Require(!request.limits().empty(), ApiError::kInvalid);
  for (const v1::SetLimitsRequest::Limit& each : request.limits()) {
    const auto* const name = std::ranges::find(kv::kLimitNames, each.name());
    const auto limit = static_cast<kv::Limit>(name - kv::kLimitNames.begin() + 1);
    const std::uint64_t max = each.has_max() ? each.max() : kv::kNoLimit;
    const bool is_valid =
        max == kv::kNoLimit ||
        (request.user() != kv::kRoot && (each.name() != "weight" || (max >= 1 && max <= 100)));
    step.Require(
        name != kv::kLimitNames.end() && is_valid && change.limits.emplace(limit, max).second,
        ApiError::kInvalid);
  }
  Change(step, change);
}

// Returns nullopt for a limit whose use only the member knows.
std::optional<std::uint64_t> UseOf(const ApiState& state, const std::string& user,
                                   kv::Limit limit) {
  if (limit == kv::Limit::kBytes || limit == kv::Limit::kKeys) {
    return ModelUseOf(limit, user, state.auth(), state.reference.store().At(state.revision));
  }
  if (limit == kv::Limit::kLeases) {
    return std::ranges::count_if(state.reference.lease_history(), [&](const auto& each) {
      const auto lease = state.reference.LeaseAt(each.first, state.index);
      return lease.has_value() && lease->owner == kv::LeaseOwnerOf(user);
    });
  }
  return limit == kv::Limit::kWeight ? std::optional<std::uint64_t>(0) : std::nullopt;
}

void GetLimits(ApiStep& step, const v1::GetLimitsRequest& request,
               v1::GetLimitsResponse& response) {
  const ModelAuth& auth = step.after.auth();
  const std::string& wanted = request.user();
  step.may_be_stale = request.serializable();
  step.RequirePermission({{auth.NameOf(step.call.sender) == wanted ? Need::kUser : Need::kRoot}});
  step.Require(wanted.empty() || auth.users.contains(wanted), ApiError::kUserNotFound);
  const v1::GetLimitsResponse& observed = step.Observed(response);
  response.set_node_id(observed.node_id());
  response.set_auth_enabled(auth.is_enabled);
  for (const auto& [name, user] : auth.users) {
    if (user.limits.empty() || (!wanted.empty() && name != wanted)) {
      continue;
    }
    const v1::LimitedUser& seen = response.users_size() < observed.users_size()
                                      ? observed.users(response.users_size())
                                      : v1::LimitedUser::default_instance();
    v1::LimitedUser& added = *response.add_users();
    added.set_user(name);
    added.set_history_bytes(seen.history_bytes());  // sim/check/judge/exactly_once.cc checks it
    for (const auto& [limit, max] : user.limits) {
      const std::uint64_t reported =
          added.limits_size() < seen.limits_size() ? seen.limits(added.limits_size()).used() : 0;
      v1::LimitedUser::Limit& row = *added.add_limits();
      row.set_name(Name(limit));
      row.set_max(max);
      row.set_used(UseOf(step.after, name, limit).value_or(reported));
    }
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
      {methods::kSetLimits.path, auth_methods::SetLimits},
      {methods::kGetLimits.path, auth_methods::GetLimits},
  };
}

}  // namespace lockstep::sim
