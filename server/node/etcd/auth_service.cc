// Implements etcd's Auth service (services.h).

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "server/node/auth/authenticator.h"
#include "server/node/auth/simple_token.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/fields.h"
#include "server/node/etcd/services.h"
#include "server/node/etcd_files/records.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

using Action = kv::AuthChange::Action;
using QueryKind = kv::AuthQuery::Kind;

constexpr char kNoPassword[] =
    "auth: authentication failed, password was given for no password user";

// ---- Methods that hash passwords

// Each request to the replica gets a full timeout, however long the call was queued.
Instant StepDeadline(const UnaryCall& call) {
  return std::min(call.deadline, call.node.Now() + call.node.thresholds.request_timeout);
}

// Returns an error if a call that leaves the password queue must not be served.
absl::Status CheckAdmission(const UnaryCall& call, PasswordQueue::Admission admission) {
  if (admission != PasswordQueue::Admission::kAdmitted) {
    return admission == PasswordQueue::Admission::kQueueFull ? Error(Reason::kOverloaded)
                                                             : Error(Reason::kStopping);
  }
  if (call.cancellation.is_canceled() || call.node.Now() >= call.deadline) {
    return Error(Reason::kOverloaded);
  }
  // A call waits for its turn as long as its client does, because jetcd closes a watch whose login fails. But without a
  // leader, the queued calls must not time out one after another.
  const bool is_stuck = !call.node.dispatcher->has_leader() && call.deadline == Instant::Never() &&
                        call.node.Now() >= call.ReplyDeadline();
  return is_stuck ? Error(Reason::kTimedOut) : absl::OkStatus();
}

// Returns a handler that runs `serve` in the queue's task, where it may block.
template <class Request, class Response>
UnaryHandler WithPassword(PasswordQueue* passwords,
                          absl::StatusOr<Response> (*serve)(UnaryCall&, const Request&)) {
  return [=](CallPtr& call) {
    // This is ample for a name and a password. Unauthenticated clients can fill the queue with such requests.
    constexpr std::size_t kBytesMax = 16 << 10;
    const std::string bytes = std::exchange(call->request, {});
    Request request;
    if (bytes.size() > kBytesMax || !request.ParseFromString(bytes)) {
      return bytes.size() > kBytesMax ? Error(Reason::kRequestTooLarge) : MalformedRequest();
    }
    const std::string peer = *call->peer;
    std::string().swap(call->metadata.token);  // frees the token, which is already resolved
    RequestTrace& trace = call->StartTrace();
    trace.kind = RequestKind::kAuth;
    const auto waiting = std::make_shared<CallPtr>(std::move(call));
    auto run = [serve, waiting, &trace,
                request = std::move(request)](PasswordQueue::Admission admission) {
      trace.Spend(RequestPhase::kQueue, (*waiting)->node.Now());
      const absl::Status admitted = CheckAdmission(**waiting, admission);
      absl::StatusOr<Response> response = admitted.ok() ? serve(**waiting, request) : admitted;
      trace.Spend(RequestPhase::kApply, (*waiting)->node.Now());
      ReturnCall(*waiting, [response = std::move(response)](UnaryCall& done) mutable {
        if (std::is_same_v<Request, pb::AuthenticateRequest> && done.has_flow_control &&
            response.status() == Error(Reason::kOverloaded)) {
          // Go's client logs in for each stream. It closes its watches after other codes, and after etcd's own texts.
          return done.Fail(absl::UnavailableError("etcdserver: too many requests: log in again"));
        }
        if (!response.ok()) {
          return done.Fail(response.status());
        }
        FillHeader(done.node, done.node.dispatcher->revision(), response->mutable_header());
        done.Succeed(*response);
      });
    };
    passwords->Add(peer, bytes.size(), std::move(run));
    return absl::OkStatus();
  };
}

ReplyResult ExecuteForCall(UnaryCall& call, RequestBody body, kv::Credentials credentials) {
  RequestTrace& trace = call.trace.value();
  trace.Spend(RequestPhase::kApply, call.node.Now());  // hashing
  return call.node.dispatcher->Execute({.body = std::move(body),
                                        .deadline = StepDeadline(call),
                                        .forwards = true,
                                        .waits_for_leader = call.metadata.waits_for_leader(),
                                        .credentials = std::move(credentials),
                                        .trace = &trace});
}

// Fails with ABORTED if the user has changed between the check of the password and the token's entry.
absl::StatusOr<pb::AuthenticateResponse> TryToAuthenticate(UnaryCall& call,
                                                           const pb::AuthenticateRequest& request) {
  const ServiceContext& node = call.node;
  const ReplyResult read = ExecuteForCall(
      call, Read{.keys = {}, .auth = kv::AuthQuery{QueryKind::kPasswordHash, request.name()}},
      kv::Credentials::Member());
  if (std::optional<absl::Status> error = ErrorOf(read)) {
    if (HasError(read, Reason::kAuthFailed)) {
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
    return Error(Reason::kAuthFailed);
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
    return HasError(*refusal, Reason::kAuthFailed)
               ? absl::AbortedError("the user has changed")
               : ErrorOf(*refusal).value_or(absl::InternalError("no token was issued"));
  }
  response.set_token(std::get<std::string>(std::move(issued)));
  return response;
}

// A user that has changed may have the same password, with another salt.
absl::StatusOr<pb::AuthenticateResponse> Authenticate(UnaryCall& call,
                                                      const pb::AuthenticateRequest& request) {
  absl::StatusOr<pb::AuthenticateResponse> response = TryToAuthenticate(call, request);
  // The deadline keeps constant changes from blocking the password queue.
  const Instant deadline = StepDeadline(call);
  while (absl::IsAborted(response.status())) {
    if (call.cancellation.is_canceled() || call.node.Now() >= deadline) {
      return Error(Reason::kTimedOut);
    }
    response = TryToAuthenticate(call, request);
  }
  RequestTrace& trace = call.trace.value();
  trace.user = request.name().substr(0, kLabelBytesMax);
  trace.is_failed_login =
      response.status() == Error(Reason::kAuthFailed) || response.status().message() == kNoPassword;
  return response;
}

template <class Response>
absl::StatusOr<Response> Change(UnaryCall& call, kv::AuthChange change) {
  if (std::optional<absl::Status> error =
          ErrorOf(ExecuteForCall(call, std::move(change), call.credentials))) {
    return *std::move(error);
  }
  return Response();
}

absl::StatusOr<pb::AuthUserAddResponse> AddUser(UnaryCall& call,
                                                const pb::AuthUserAddRequest& request) {
  kv::AuthChange change{.action = Action::kAddUser,
                        .user = request.name(),
                        .no_password = request.options().no_password()};
  if (!change.no_password) {
    LOCKSTEP_ASSIGN_OR_RETURN(change.password_hash,
                              call.node.crypto->HashPassword(request.password()));
  }
  return Change<pb::AuthUserAddResponse>(call, std::move(change));
}

// As in etcd, a client may give a hash in place of the password. With neither, the user cannot log in.
absl::StatusOr<pb::AuthUserChangePasswordResponse> ChangePassword(
    UnaryCall& call, const pb::AuthUserChangePasswordRequest& request) {
  kv::AuthChange change{.action = Action::kChangePassword, .user = request.name()};
  if (!request.password().empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(change.password_hash,
                              call.node.crypto->HashPassword(request.password()));
  } else if (!absl::Base64Unescape(request.hashedpassword(), &change.password_hash) ||
             absl::Base64Escape(change.password_hash).size() !=
                 absl::StrReplaceAll(request.hashedpassword(), {{"\r", ""}, {"\n", ""}}).size()) {
    return absl::UnknownError(kNoPassword);  // as in etcd
  }
  return Change<pb::AuthUserChangePasswordResponse>(call, std::move(change));
}

// ---- Other methods

template <class Response>
absl::Status SubmitChange(CallPtr& call, kv::AuthChange change) {
  return Submit(call, std::move(change), RespondWith<Response>());
}

void EncodeAuthInfo(kv::AuthInfo& info, std::size_t, pb::AuthStatusResponse* response) {
  response->set_enabled(info.is_enabled);
  response->set_authrevision(info.revision);
}
auto EncodeAuthInfo(kv::AuthInfo& info, std::size_t piece_bytes, pb::AuthUserListResponse*) {
  return RepeatedStrings(pb::AuthUserListResponse::kUsersFieldNumber, std::move(info.names),
                         piece_bytes);
}
auto EncodeAuthInfo(kv::AuthInfo& info, std::size_t piece_bytes, pb::AuthRoleGetResponse*) {
  const auto serialize = [](const kv::Permission& permission) {
    authpb::Permission message;
    etcd_files::Encode(permission, &message);
    return message.SerializeAsString();
  };
  return RepeatedMessages(pb::AuthRoleGetResponse::kPermFieldNumber, std::move(info.permissions),
                          serialize, piece_bytes);
}
template <class Response>
auto EncodeAuthInfo(kv::AuthInfo& info, std::size_t piece_bytes, Response*) {
  return RepeatedStrings(Response::kRolesFieldNumber, std::move(info.names), piece_bytes);
}

template <class Response>
absl::Status SubmitQuery(CallPtr& call, kv::AuthQuery query) {
  const auto encode = [](UnaryCall& done, Response* response) {
    return EncodeAuthInfo(std::get<ReadResult>(*done.reply).auth,
                          done.node.thresholds.encoded_piece_bytes, response);
  };
  return Submit(call, Read{.keys = {}, .auth = std::move(query)}, RespondWith<Response>(encode));
}

absl::Status AuthEnable(CallPtr& call, const pb::AuthEnableRequest&) {
  return SubmitChange<pb::AuthEnableResponse>(call, {Action::kEnable});
}

absl::Status AuthDisable(CallPtr& call, const pb::AuthDisableRequest&) {
  return SubmitChange<pb::AuthDisableResponse>(call, {Action::kDisable});
}

absl::Status UserDelete(CallPtr& call, const pb::AuthUserDeleteRequest& request) {
  return SubmitChange<pb::AuthUserDeleteResponse>(call, {Action::kDeleteUser, request.name()});
}

absl::Status UserGrantRole(CallPtr& call, const pb::AuthUserGrantRoleRequest& request) {
  return SubmitChange<pb::AuthUserGrantRoleResponse>(
      call, {Action::kGrantRole, request.user(), request.role()});
}

absl::Status UserRevokeRole(CallPtr& call, const pb::AuthUserRevokeRoleRequest& request) {
  return SubmitChange<pb::AuthUserRevokeRoleResponse>(
      call, {Action::kRevokeRole, request.name(), request.role()});
}

absl::Status RoleAdd(CallPtr& call, const pb::AuthRoleAddRequest& request) {
  return SubmitChange<pb::AuthRoleAddResponse>(
      call, {.action = Action::kAddRole, .role = request.name()});
}

absl::Status RoleDelete(CallPtr& call, const pb::AuthRoleDeleteRequest& request) {
  return SubmitChange<pb::AuthRoleDeleteResponse>(
      call, {.action = Action::kDeleteRole, .role = request.role()});
}

absl::Status RoleGrantPermission(CallPtr& call, const pb::AuthRoleGrantPermissionRequest& request) {
  if (!request.has_perm()) {
    return Invalid("permission not given");
  }
  const authpb::Permission& permission = request.perm();
  if (!authpb::Permission::Type_IsValid(permission.permtype())) {
    return Error(Reason::kInvalidAuthChange);
  }
  return SubmitChange<pb::AuthRoleGrantPermissionResponse>(
      call, {.action = Action::kGrantPermission,
             .role = request.name(),
             .permission = {permission.key(), permission.range_end(),
                            static_cast<kv::Permission::Type>(permission.permtype())}});
}

absl::Status RoleRevokePermission(CallPtr& call,
                                  const pb::AuthRoleRevokePermissionRequest& request) {
  return SubmitChange<pb::AuthRoleRevokePermissionResponse>(
      call, {.action = Action::kRevokePermission,
             .role = request.role(),
             .permission = {request.key(), request.range_end()}});
}

absl::Status AuthStatus(CallPtr& call, const pb::AuthStatusRequest&) {
  return SubmitQuery<pb::AuthStatusResponse>(call, {QueryKind::kStatus});
}

absl::Status UserList(CallPtr& call, const pb::AuthUserListRequest&) {
  return SubmitQuery<pb::AuthUserListResponse>(call, {QueryKind::kUsers});
}

absl::Status RoleList(CallPtr& call, const pb::AuthRoleListRequest&) {
  return SubmitQuery<pb::AuthRoleListResponse>(call, {QueryKind::kRoles});
}

absl::Status UserGet(CallPtr& call, const pb::AuthUserGetRequest& request) {
  return SubmitQuery<pb::AuthUserGetResponse>(call, {QueryKind::kUser, request.name()});
}

absl::Status RoleGet(CallPtr& call, const pb::AuthRoleGetRequest& request) {
  return SubmitQuery<pb::AuthRoleGetResponse>(call, {QueryKind::kRole, request.role()});
}

}  // namespace

RpcTable AuthRpcs(PasswordQueue* passwords) {
  return {
      {methods::kAuthEnable, Unary(&AuthEnable)},
      {methods::kAuthDisable, Unary(&AuthDisable)},
      {methods::kUserDelete, Unary(&UserDelete)},
      {methods::kUserGrantRole, Unary(&UserGrantRole)},
      {methods::kUserRevokeRole, Unary(&UserRevokeRole)},
      {methods::kRoleAdd, Unary(&RoleAdd)},
      {methods::kRoleDelete, Unary(&RoleDelete)},
      {methods::kRoleGrantPermission, Unary(&RoleGrantPermission)},
      {methods::kRoleRevokePermission, Unary(&RoleRevokePermission)},
      {methods::kAuthStatus, Unary(&AuthStatus)},
      {methods::kUserList, Unary(&UserList)},
      {methods::kRoleList, Unary(&RoleList)},
      {methods::kUserGet, Unary(&UserGet)},
      {methods::kRoleGet, Unary(&RoleGet)},
      {methods::kAuthenticate, WithPassword(passwords, &Authenticate)},
      {methods::kUserAdd, WithPassword(passwords, &AddUser)},
      {methods::kUserChangePassword, WithPassword(passwords, &ChangePassword)},
  };
}

}  // namespace lockstep::server::etcd
