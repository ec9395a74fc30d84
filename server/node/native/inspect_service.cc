#include "server/node/native/inspect_service.h"

#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "server/node/inspect/usage.h"

namespace lockstep::server {
namespace {

using QueueTask = std::function<void(std::function<void()>)>;

struct UsageCall {
  CallPtr call;
  QueueTask run;
  UsageScan scan;
};

// Each step passes through the queues of both threads, so a request waits for at most one step.
void ContinueUsage(const std::shared_ptr<UsageCall>& usage) {
  const ServiceContext& node = usage->call->node;
  node.dispatcher->Inspect([usage, &node](const Replica* replica) {
    CallPtr& call = usage->call;
    if (replica == nullptr || call->cancellation.is_canceled() || node.Now() >= call->deadline) {
      call->reply = Unserved::kStopping;
      return ReturnCall(call, &UnaryCall::FailIfError);
    }
    const kv::Machine& machine = replica->machine();
    std::optional<v1::UsageResponse> response = usage->scan.Step(
        machine.store().history(), machine.revision(), node.thresholds.usage_step_units);
    if (!response) {
      return usage->run([usage] { ContinueUsage(usage); });
    }
    response->set_node_id(node.settings->node_id.value);
    ReturnCall(call, [result = *std::move(response)](UnaryCall& done) { done.Succeed(result); });
  });
}

absl::Status ServeUsage(const QueueTask& run, CallPtr& call) {
  v1::UsageRequest request;
  if (!request.ParseFromString(call->request)) {
    return absl::InvalidArgumentError("the request is not a valid message for this method");
  }
  if (request.limit() > kUsageLimitMax) {
    return absl::InvalidArgumentError(absl::StrCat("the limit must be at most ", kUsageLimitMax));
  }
  ContinueUsage(std::make_shared<UsageCall>(UsageCall{std::move(call), run, UsageScan(request)}));
  return absl::OkStatus();
}

absl::Status ServeActivity(CallPtr& call) {
  ReturnCall(call, [](UnaryCall& done) {
    v1::ActivityResponse response;
    response.set_node_id(done.node.settings->node_id.value);
    done.node.dispatcher->activity().Describe(done.node.Now(), &response);
    done.Succeed(response);
  });
  return absl::OkStatus();
}

}  // namespace

RpcTable InspectRpcs(QueueTask run) {
  return {
      {"/lockstep.v1.Inspect/GetUsage", Access::kRoot, "Status",
       std::bind_front(&ServeUsage, std::move(run)), rpc::kSlow | rpc::kDiagnostic},
      {"/lockstep.v1.Inspect/GetActivity", Access::kRoot, "Status", &ServeActivity,
       rpc::kSlow | rpc::kDiagnostic},
  };
}

}  // namespace lockstep::server
