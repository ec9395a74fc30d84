// Implements the methods of Client that manage users and roles.

#include <optional>
#include <string>

#include "net/client.h"
#include "net/client/caller.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

template <class Response>
Outcome<Response> CallAuth(Caller& caller, const std::string& name, Idempotency idempotency,
                           const google::protobuf::MessageLite& request,
                           const CallOptions& options) {
  const std::string path = "/etcdserverpb.Auth/" + name;
  Caller::Call call(caller, options, Caller::Route::kAnyMember);
  Outcome<Response> outcome = caller.Invoke<Response>(call, {path, idempotency}, request);
  // A member without the Auth service is retried until the deadline. The timeout keeps that cause.
  if (std::optional<Error> error = outcome.error();
      error && error->kind != ErrorKind::kClosed &&
      call.last_cause() == ErrorCause::kUnimplemented) {
    error->cause = ErrorCause::kUnimplemented;
    return *error;
  }
  return outcome;
}

}  // namespace

Outcome<pb::AuthEnableResponse> Client::AuthEnable(CallOptions options) {
  return CallAuth<pb::AuthEnableResponse>(*caller_, "AuthEnable", Idempotency::kIdempotent,
                                          pb::AuthEnableRequest(), options);
}

Outcome<pb::AuthDisableResponse> Client::AuthDisable(CallOptions options) {
  return CallAuth<pb::AuthDisableResponse>(*caller_, "AuthDisable", Idempotency::kIdempotent,
                                           pb::AuthDisableRequest(), options);
}

Outcome<pb::AuthStatusResponse> Client::AuthStatus(CallOptions options) {
  return CallAuth<pb::AuthStatusResponse>(*caller_, "AuthStatus", Idempotency::kReadOnly,
                                          pb::AuthStatusRequest(), options);
}

Outcome<pb::AuthUserAddResponse> Client::UserAdd(const std::string& user,
                                                 const std::optional<std::string>& password,
                                                 CallOptions options) {
  if (user.empty()) {
    return InvalidError("the user name is empty");  // etcd's error would ask for a login
  }
  pb::AuthUserAddRequest request;
  request.set_name(user);
  request.set_password(password.value_or(""));
  request.mutable_options()->set_no_password(!password);
  return CallAuth<pb::AuthUserAddResponse>(*caller_, "UserAdd", Idempotency::kNotIdempotent,
                                           request, options);
}

Outcome<pb::AuthUserDeleteResponse> Client::UserDelete(const std::string& user,
                                                       CallOptions options) {
  pb::AuthUserDeleteRequest request;
  request.set_name(user);
  return CallAuth<pb::AuthUserDeleteResponse>(*caller_, "UserDelete", Idempotency::kNotIdempotent,
                                              request, options);
}

Outcome<pb::AuthUserChangePasswordResponse> Client::UserChangePassword(const std::string& user,
                                                                       const std::string& password,
                                                                       CallOptions options) {
  pb::AuthUserChangePasswordRequest request;
  request.set_name(user);
  request.set_password(password);
  return CallAuth<pb::AuthUserChangePasswordResponse>(
      *caller_, "UserChangePassword", Idempotency::kNotIdempotent, request, options);
}

Outcome<pb::AuthUserGrantRoleResponse> Client::UserGrantRole(const std::string& user,
                                                             const std::string& role,
                                                             CallOptions options) {
  pb::AuthUserGrantRoleRequest request;
  request.set_user(user);
  request.set_role(role);
  return CallAuth<pb::AuthUserGrantRoleResponse>(*caller_, "UserGrantRole",
                                                 Idempotency::kIdempotent, request, options);
}

Outcome<pb::AuthUserRevokeRoleResponse> Client::UserRevokeRole(const std::string& user,
                                                               const std::string& role,
                                                               CallOptions options) {
  pb::AuthUserRevokeRoleRequest request;
  request.set_name(user);
  request.set_role(role);
  return CallAuth<pb::AuthUserRevokeRoleResponse>(*caller_, "UserRevokeRole",
                                                  Idempotency::kNotIdempotent, request, options);
}

Outcome<pb::AuthUserGetResponse> Client::UserGet(const std::string& user, CallOptions options) {
  pb::AuthUserGetRequest request;
  request.set_name(user);
  return CallAuth<pb::AuthUserGetResponse>(*caller_, "UserGet", Idempotency::kReadOnly, request,
                                           options);
}

Outcome<pb::AuthUserListResponse> Client::UserList(CallOptions options) {
  return CallAuth<pb::AuthUserListResponse>(*caller_, "UserList", Idempotency::kReadOnly,
                                            pb::AuthUserListRequest(), options);
}

Outcome<pb::AuthRoleAddResponse> Client::RoleAdd(const std::string& role, CallOptions options) {
  pb::AuthRoleAddRequest request;
  request.set_name(role);
  return CallAuth<pb::AuthRoleAddResponse>(*caller_, "RoleAdd", Idempotency::kNotIdempotent,
                                           request, options);
}

Outcome<pb::AuthRoleDeleteResponse> Client::RoleDelete(const std::string& role,
                                                       CallOptions options) {
  pb::AuthRoleDeleteRequest request;
  request.set_role(role);
  return CallAuth<pb::AuthRoleDeleteResponse>(*caller_, "RoleDelete", Idempotency::kNotIdempotent,
                                              request, options);
}

Outcome<pb::AuthRoleGrantPermissionResponse> Client::RoleGrantPermission(
    const std::string& role, const authpb::Permission& permission, CallOptions options) {
  pb::AuthRoleGrantPermissionRequest request;
  request.set_name(role);
  request.mutable_perm()->CopyFrom(permission);
  return CallAuth<pb::AuthRoleGrantPermissionResponse>(*caller_, "RoleGrantPermission",
                                                       Idempotency::kIdempotent, request, options);
}

Outcome<pb::AuthRoleRevokePermissionResponse> Client::RoleRevokePermission(const std::string& role,
                                                                           const kv::KeyRange& keys,
                                                                           CallOptions options) {
  pb::AuthRoleRevokePermissionRequest request;
  request.set_role(role);
  request.set_key(keys.key);
  request.set_range_end(keys.end);
  return CallAuth<pb::AuthRoleRevokePermissionResponse>(
      *caller_, "RoleRevokePermission", Idempotency::kNotIdempotent, request, options);
}

Outcome<pb::AuthRoleGetResponse> Client::RoleGet(const std::string& role, CallOptions options) {
  pb::AuthRoleGetRequest request;
  request.set_role(role);
  return CallAuth<pb::AuthRoleGetResponse>(*caller_, "RoleGet", Idempotency::kReadOnly, request,
                                           options);
}

Outcome<pb::AuthRoleListResponse> Client::RoleList(CallOptions options) {
  return CallAuth<pb::AuthRoleListResponse>(*caller_, "RoleList", Idempotency::kReadOnly,
                                            pb::AuthRoleListRequest(), options);
}

}  // namespace lockstep::net
