#include "server/node/native/inspect_service.h"

#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "server/node/inspect/usage.h"

namespace lockstep::server {
namespace {

struct UsageCall {
  // Returns false once it has returned the call.
  bool Step(const Replica* replica) {
    const ServiceContext& node = call->node;
    if (replica == nullptr || call->cancellation.is_canceled() || node.Now() >= call->deadline) {
      call->reply = replica == nullptr ? Refusal{Reason::kStopping}
                                       : Refusal{.reason = Reason::kOverloaded,
                                                 .leader = {},
                                                 .text = "the scan needs a longer timeout"};
      ReturnCall(call, &UnaryCall::FailIfError);
      return false;
    }
    const kv::Machine& machine = replica->machine();
    if (machine.is_unloaded() ||
        (machine.is_applying() && !machine.store().history().keeps_history())) {
      return true;  // the versions of this revision are gone
    }
    std::optional<v1::UsageResponse> response =
        scan.Step(machine.store().history(), machine.revision(), node.thresholds.usage_step_units);
    if (!call->built.TryResize(scan.bytes())) {
      RefuseForMemory(call);
      return false;
    }
    if (!response) {
      return true;
    }
    response->set_node_id(node.settings->node_id.value);
    ReturnCall(call, [result = *std::move(response)](UnaryCall& done) { done.Succeed(result); });
    return false;
  }

  CallPtr call;
  UsageScan scan;
};

absl::Status ServeUsage(CallPtr& call) {
  v1::UsageRequest request;
  if (!request.ParseFromString(call->request)) {
    return absl::InvalidArgumentError("the request is not a valid message for this method");
  }
  if (request.limit() > kUsageLimitMax) {
    return absl::InvalidArgumentError(absl::StrCat("the limit must be at most ", kUsageLimitMax));
  }
  // Several times the duration of a step, so that the scan does not occupy a CPU.
  constexpr Duration kPausePerUnit{400};
  const ServiceContext& node = call->node;
  const auto usage = std::make_shared<UsageCall>(UsageCall{std::move(call), UsageScan(request)});
  node.dispatcher->Inspect(
      [usage](const Replica* replica) { return usage->Step(replica); },
      kPausePerUnit * static_cast<std::int64_t>(node.thresholds.usage_step_units));
  return absl::OkStatus();
}

void RespondWithActivity(UnaryCall& call) {
  v1::ActivityResponse response;
  response.set_node_id(call.node.settings->node_id.value);
  call.node.dispatcher->activity().Describe(call.node.Now(), &response);
  call.node.dispatcher->lease_holders().Describe(&response);
  call.Succeed(response);
}

absl::Status ServeActivity(CallPtr& call) {
  Dispatcher& dispatcher = *call->node.dispatcher;
  if (dispatcher.lease_holders().empty()) {
    ReturnCall(call, &RespondWithActivity);
    return absl::OkStatus();
  }
  dispatcher.Inspect(
      [&dispatcher, waiting = std::make_shared<CallPtr>(std::move(call))](const Replica* replica) {
        dispatcher.lease_holders().PruneBy(replica);
        ReturnCall(*waiting, &RespondWithActivity);
        return false;
      },
      Duration());
  return absl::OkStatus();
}

}  // namespace

RpcTable InspectRpcs() {
  return {
      {methods::kGetUsage, &ServeUsage},
      {methods::kGetActivity, &ServeActivity},
  };
}

}  // namespace lockstep::server
