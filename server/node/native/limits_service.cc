#include "server/node/native/limits_service.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "net/proto/limits.pb.h"

namespace lockstep::server {
namespace {

absl::Status ServeSetLimits(CallPtr& call) {
  v1::SetLimitsRequest request;
  if (!request.ParseFromString(std::exchange(call->request, {}))) {
    return absl::InvalidArgumentError("invalid request message for this method");
  }
  kv::AuthChange change{.action = kv::AuthChange::Action::kSetLimits,
                        .user = std::move(*request.mutable_user())};
  for (const v1::SetLimitsRequest::Limit& each : request.limits()) {
    const auto* const name = std::ranges::find(kv::kLimitNames, each.name());
    if (name == kv::kLimitNames.end()) {
      return absl::InvalidArgumentError(
          absl::StrCat("unknown limit; the limits are ", absl::StrJoin(kv::kLimitNames, ", ")));
    }
    const auto limit = static_cast<kv::Limit>(name - kv::kLimitNames.begin() + 1);
    if (!change.limits.emplace(limit, each.has_max() ? each.max() : kv::kNoLimit).second) {
      return absl::InvalidArgumentError(absl::StrCat("the limit ", *name, " is given twice"));
    }
  }
  SubmitCall(call, {.body = std::move(change), .deadline = call->ReplyDeadline(), .forwards = true},
             [](UnaryCall& done) {
               if (!done.FailIfError()) {
                 done.Succeed(v1::SetLimitsResponse());
               }
             });
  return absl::OkStatus();
}

void RespondWithLimits(UnaryCall& call) {
  if (call.FailIfError()) {
    return;
  }
  kv::AuthInfo& info = std::get<ReadResult>(*call.reply).auth;
  v1::GetLimitsResponse response;
  response.set_node_id(call.node.settings->node_id.value);
  response.set_auth_enabled(info.is_enabled);
  for (kv::UserUsage& usage : info.usage) {
    v1::LimitedUser& user = *response.add_users();
    user.set_user(std::move(usage.user));
    user.set_history_bytes(usage.history_bytes);
    for (const auto& [limit, max, used] : usage.limits) {
      v1::LimitedUser::Limit& added = *user.add_limits();
      added.set_name(Name(limit));
      added.set_max(max);
      added.set_used(used);
    }
  }
  call.reply.reset();  // two copies are reserved, and the serialized one is next
  call.Succeed(response);
}

absl::Status ServeGetLimits(CallPtr& call) {
  v1::GetLimitsRequest request;
  if (!request.ParseFromString(std::exchange(call->request, {}))) {
    return absl::InvalidArgumentError("invalid request message for this method");
  }
  Read read{
      .keys = {},
      .consistency =
          request.serializable() ? Consistency::kSerializable : Consistency::kLinearizable,
      .auth = kv::AuthQuery{kv::AuthQuery::Kind::kLimits, std::move(*request.mutable_user())}};
  read.is_buffered = true;
  SubmitCall(call, {.body = std::move(read), .deadline = call->ReplyDeadline()},
             &RespondWithLimits);
  return absl::OkStatus();
}

}  // namespace

RpcTable LimitsRpcs() {
  return {
      {methods::kSetLimits, &ServeSetLimits},
      {methods::kGetLimits, &ServeGetLimits},
  };
}

}  // namespace lockstep::server
