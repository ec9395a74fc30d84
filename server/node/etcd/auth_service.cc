#include "server/node/etcd/auth_service.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/node/auth/authenticator.h"
#include "server/node/auth/simple_token.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd_files/auth_records.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

using Action = kv::AuthChange::Action;
using QueryKind = kv::AuthQuery::Kind;

constexpr char kNoPassword[] =
    "auth: authentication failed, password was given for no password user";

std::string AuthPath(const char* name) { return absl::StrCat("/etcdserverpb.Auth/", name); }

// ---- Methods that hash passwords

template <class Response>
class PasswordCall final : public EtcdCall {
 public:
  void Complete() override {
    if (!response.ok()) {
      Fail(response.status());
      return;
    }
    FillHeader(*node, node->dispatcher->revision(), response->mutable_header());
    Succeed(*response);
  }

  absl::StatusOr<Response> response;
};

// A call may stay queued until the client's deadline, if there is one.
Instant QueueDeadline(const EtcdCall& call) {
  return call.deadline == Instant::Never() ? call.ReplyDeadline() : call.deadline;
}

// Each request to the replica gets a full timeout, however long the call was queued.
Instant StepDeadline(const EtcdCall& call) {
  return std::min(call.deadline, call.node->Now() + call.node->thresholds.request_timeout);
}

// `serve` runs in the queue's task, and may block.
template <class Request, class Response>
rpc::Method WithPassword(const ServiceContext* node, PasswordQueue* passwords, Method method,
                         absl::StatusOr<Response> (*serve)(const EtcdCall&, const Request&)) {
  return rpc::Unary<PasswordCall<Response>>([=](std::unique_ptr<PasswordCall<Response>> call) {
    call->node = node;
    call->method = method;
    // This is ample for a name and a password. Unauthenticated clients can fill the queue with such requests.
    constexpr std::size_t kBytesMax = 16 << 10;
    const std::string bytes = std::exchange(call->request, {});
    Request request;
    if (bytes.size() > kBytesMax || !request.ParseFromString(bytes)) {
      call->response =
          bytes.size() > kBytesMax ? Invalid("request is too large") : MalformedRequest();
      rpc::Call::Return(std::move(call));
      return;
    }
    const std::string peer = *call->peer;
    std::string().swap(call->metadata.token);  // frees the token, which is already resolved
    passwords->Add(peer, bytes.size(),
                   [serve, request = std::move(request),
                    waiting = std::make_shared<decltype(call)>(std::move(call))](
                       PasswordQueue::Admission admission) {
                     PasswordCall<Response>& served = **waiting;
                     if (admission != PasswordQueue::Admission::kAdmitted) {
                       served.response = admission == PasswordQueue::Admission::kQueueFull
                                             ? TooManyRequests()
                                             : ServerStopped();
                     } else if (served.cancellation.is_canceled() ||
                                served.node->Now() >= QueueDeadline(served)) {
                       served.response = TooManyRequests();
                     } else {
                       served.response = serve(served, request);
                     }
                     rpc::Call::Return(std::move(*waiting));
                   });
  });
}

ReplyResult ExecuteForCall(const EtcdCall& call, RequestBody body, kv::Credentials credentials) {
  return call.node->dispatcher->Execute({.body = std::move(body),
                                         .deadline = StepDeadline(call),
                                         .done = nullptr,
                                         .forwards = true,
                                         .waits_for_leader = call.metadata.waits_for_leader(),
                                         .credentials = std::move(credentials)});
}

absl::StatusOr<pb::AuthenticateResponse> Authenticate(const EtcdCall& call,
                                                      const pb::AuthenticateRequest& request) {
  const ServiceContext& node = *call.node;
  const ReplyResult read = ExecuteForCall(
      call, Read{.keys = {}, .auth = kv::AuthQuery{QueryKind::kPasswordHash, request.name()}},
      kv::Credentials::Member());
  if (std::optional<absl::Status> error = ErrorOf(read)) {
    if (*error == ErrorOf(kv::CommandError::kAuthFailed)) {
      // An unknown user takes as long as a wrong password.
      node.crypto->PasswordMatches(request.password(), "");
    }
    return *std::move(error);
  }
  const kv::AuthInfo& user = std::get<ReadResult>(read).auth;
  if (!user.password_hash) {
    return absl::UnknownError(kNoPassword);
  }
  if (!node.crypto->PasswordMatches(request.password(), *user.password_hash) ||
      user.password_hash->empty()) {
    return ErrorOf(kv::CommandError::kAuthFailed);
  }
  pb::AuthenticateResponse response;
  if (node.crypto->uses_jwt()) {
    LOCKSTEP_ASSIGN_OR_RETURN(*response.mutable_token(),
                              node.crypto->SignJwt(request.name(), user.revision));
    return response;
  }
  auto issued = IssueSimpleToken(node,
                                 {.user = request.name(),
                                  .password_hash = *user.password_hash,
                                  .token_digest = {},
                                  .time_to_live = TokenLifetime(*node.settings)},
                                 StepDeadline(call));
  if (const auto* const refusal = std::get_if<ReplyResult>(&issued)) {
    return ErrorOf(*refusal).value_or(absl::InternalError("no token was issued"));
  }
  response.set_token(std::get<std::string>(std::move(issued)));
  return response;
}

template <class Response>
absl::StatusOr<Response> Change(const EtcdCall& call, kv::AuthChange change) {
  if (std::optional<absl::Status> error =
          ErrorOf(ExecuteForCall(call, std::move(change), call.credentials))) {
    return *std::move(error);
  }
  return Response();
}

absl::StatusOr<pb::AuthUserAddResponse> AddUser(const EtcdCall& call,
                                                const pb::AuthUserAddRequest& request) {
  kv::AuthChange change{.action = Action::kAddUser,
                        .user = request.name(),
                        .no_password = request.options().no_password()};
  if (!change.no_password) {
    LOCKSTEP_ASSIGN_OR_RETURN(change.password_hash,
                              call.node->crypto->HashPassword(request.password()));
  }
  return Change<pb::AuthUserAddResponse>(call, std::move(change));
}

// As in etcd, a client may give a hash in place of the password. With neither, nobody can log in.
absl::StatusOr<pb::AuthUserChangePasswordResponse> ChangePassword(
    const EtcdCall& call, const pb::AuthUserChangePasswordRequest& request) {
  kv::AuthChange change{.action = Action::kChangePassword, .user = request.name()};
  if (!request.password().empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(change.password_hash,
                              call.node->crypto->HashPassword(request.password()));
  } else if (!absl::Base64Unescape(request.hashedpassword(), &change.password_hash) ||
             absl::Base64Escape(change.password_hash).size() !=
                 absl::StrReplaceAll(request.hashedpassword(), {{"\r", ""}, {"\n", ""}}).size()) {
    return absl::UnknownError(kNoPassword);  // as in etcd
  }
  return Change<pb::AuthUserChangePasswordResponse>(call, std::move(change));
}

// ---- Other methods

// Registers methods that change or query users and roles.
struct AuthRegistrar {
  Batcher& batcher;
  rpc::Methods& methods;

  // `decode` converts the request to an absl::StatusOr<kv::AuthChange>.
  template <class Request, class Response, class Decode>
  void Change(const char* name, Decode decode) const {
    methods[AuthPath(name)] = batcher.Unary<Request, Response>(
        Method::kAuth,
        [decode](const Request& request) -> absl::StatusOr<Batcher::Prepared<Response>> {
          LOCKSTEP_ASSIGN_OR_RETURN(kv::AuthChange change,
                                    absl::StatusOr<kv::AuthChange>(decode(request)));
          return Batcher::Prepared<Response>{std::move(change), [](ReplyResult&, Response*) {}};
        });
  }

  template <class Request, class Response, class Decode, class Encode>
  void Query(const char* name, Decode decode, Encode encode) const {
    methods[AuthPath(name)] = batcher.Unary<Request, Response>(
        Method::kAuth,
        [decode, encode](const Request& request) -> absl::StatusOr<Batcher::Prepared<Response>> {
          return Batcher::Prepared<Response>{Read{.keys = {}, .auth = decode(request)},
                                             [encode](ReplyResult& reply, Response* response) {
                                               encode(std::get<ReadResult>(reply).auth, *response);
                                             }};
        });
  }
};

absl::StatusOr<kv::AuthChange> DecodeGrant(const pb::AuthRoleGrantPermissionRequest& request) {
  if (!request.has_perm()) {
    return Invalid("permission not given");
  }
  const authpb::Permission& permission = request.perm();
  if (!authpb::Permission::Type_IsValid(permission.permtype())) {
    return ErrorOf(kv::CommandError::kInvalidAuthChange);
  }
  return kv::AuthChange{.action = Action::kGrantPermission,
                        .role = request.name(),
                        .permission = {permission.key(), permission.range_end(),
                                       static_cast<kv::Permission::Type>(permission.permtype())}};
}

void AddChanges(const AuthRegistrar& add) {
  using kv::AuthChange;
  add.Change<pb::AuthEnableRequest, pb::AuthEnableResponse>(
      "AuthEnable", [](const auto&) { return AuthChange{Action::kEnable}; });
  add.Change<pb::AuthDisableRequest, pb::AuthDisableResponse>(
      "AuthDisable", [](const auto&) { return AuthChange{Action::kDisable}; });
  add.Change<pb::AuthUserDeleteRequest, pb::AuthUserDeleteResponse>(
      "UserDelete", [](const auto& request) {
        return AuthChange{Action::kDeleteUser, request.name()};
      });
  add.Change<pb::AuthUserGrantRoleRequest, pb::AuthUserGrantRoleResponse>(
      "UserGrantRole", [](const auto& request) {
        return AuthChange{Action::kGrantRole, request.user(), request.role()};
      });
  add.Change<pb::AuthUserRevokeRoleRequest, pb::AuthUserRevokeRoleResponse>(
      "UserRevokeRole", [](const auto& request) {
        return AuthChange{Action::kRevokeRole, request.name(), request.role()};
      });
  add.Change<pb::AuthRoleAddRequest, pb::AuthRoleAddResponse>("RoleAdd", [](const auto& request) {
    return AuthChange{.action = Action::kAddRole, .role = request.name()};
  });
  add.Change<pb::AuthRoleDeleteRequest, pb::AuthRoleDeleteResponse>(
      "RoleDelete", [](const auto& request) {
        return AuthChange{.action = Action::kDeleteRole, .role = request.role()};
      });
  add.Change<pb::AuthRoleGrantPermissionRequest, pb::AuthRoleGrantPermissionResponse>(
      "RoleGrantPermission", DecodeGrant);
  add.Change<pb::AuthRoleRevokePermissionRequest, pb::AuthRoleRevokePermissionResponse>(
      "RoleRevokePermission", [](const auto& request) {
        return AuthChange{.action = Action::kRevokePermission,
                          .role = request.role(),
                          .permission = {request.key(), request.range_end()}};
      });
}

void AddQueries(const AuthRegistrar& add) {
  using kv::AuthInfo;
  using kv::AuthQuery;
  const auto encode_roles = [](const AuthInfo& info, auto& response) {
    response.mutable_roles()->Add(info.names.begin(), info.names.end());
  };
  add.Query<pb::AuthStatusRequest, pb::AuthStatusResponse>(
      "AuthStatus", [](const auto&) { return AuthQuery{QueryKind::kStatus}; },
      [](const AuthInfo& info, auto& response) {
        response.set_enabled(info.is_enabled);
        response.set_authrevision(info.revision);
      });
  add.Query<pb::AuthUserListRequest, pb::AuthUserListResponse>(
      "UserList", [](const auto&) { return AuthQuery{QueryKind::kUsers}; },
      [](const AuthInfo& info, auto& response) {
        response.mutable_users()->Add(info.names.begin(), info.names.end());
      });
  add.Query<pb::AuthRoleListRequest, pb::AuthRoleListResponse>(
      "RoleList", [](const auto&) { return AuthQuery{QueryKind::kRoles}; }, encode_roles);
  add.Query<pb::AuthUserGetRequest, pb::AuthUserGetResponse>(
      "UserGet",
      [](const auto& request) {
        return AuthQuery{QueryKind::kUser, request.name()};
      },
      encode_roles);
  add.Query<pb::AuthRoleGetRequest, pb::AuthRoleGetResponse>(
      "RoleGet",
      [](const auto& request) {
        return AuthQuery{QueryKind::kRole, request.role()};
      },
      [](const AuthInfo& info, auto& response) {
        for (const kv::Permission& permission : info.permissions) {
          etcd_files::Encode(permission, response.add_perm());
        }
      });
}

}  // namespace

void AddAuth(Batcher* batcher, PasswordQueue* passwords, rpc::Methods* methods) {
  const ServiceContext* const node = &batcher->context();
  rpc::Methods& all = *methods;
  all[AuthPath("Authenticate")] =
      WithPassword(node, passwords, Method::kAuthenticate, &Authenticate);
  all[AuthPath("UserAdd")] = WithPassword(node, passwords, Method::kAuth, &AddUser);
  all[AuthPath("UserChangePassword")] =
      WithPassword(node, passwords, Method::kAuth, &ChangePassword);
  AddChanges({*batcher, all});
  AddQueries({*batcher, all});
}

}  // namespace lockstep::server::etcd
