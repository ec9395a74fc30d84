#include "server/node/runtime/unary_call.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "net/status.h"
#include "server/node/rpc/request_cost.h"

namespace lockstep::server {
namespace {

// The timeout of a call to the native API (lockstep.v1) whose client has set no deadline.
constexpr Duration kDefaultTimeout = Seconds(60);

const Reason* RejectionOf(const ReplyResult& reply) {
  return std::get_if<Reason>(std::get_if<kv::CommandResult>(&reply));
}

// Estimates the memory of a copy.
std::uint64_t MemoryOfStatus(const Status& status) {
  constexpr std::uint64_t kMemberBytes = 256;
  return sizeof(status) + sizeof(kv::Alarm) * status.alarms.size() +
         kMemberBytes * status.membership.membership.members.size();
}

}  // namespace

rpc::Status ToStatus(const net::Error& error) {
  return {.code = error.cause == net::ErrorCause::kPermissionDenied
                      ? absl::StatusCode::kPermissionDenied
                  : error.cause == net::ErrorCause::kUnauthenticated
                      ? absl::StatusCode::kUnauthenticated
                      : net::CodeOf(error.kind),
          .text = error.text,
          .detail_name = net::kErrorMetadataKey,
          .detail = net::EncodeDetail(error),
          .is_redirect = error.kind == net::ErrorKind::kNotLeader && error.leader != NodeId()};
}

rpc::Status ToStatus(const absl::Status& error) {
  return {.code = error.code(), .text = std::string(error.message())};
}

rpc::Status NoMemoryForCall(Api api) {
  return api == Api::kEtcd ? ToStatus(absl::ResourceExhaustedError(
                                 absl::StrCat(net::kEtcdErrorPrefix, rpc::kNoMemoryForCall)))
                           : ToStatus(net::NativeError(Reason::kOverloaded, rpc::kNoMemoryForCall));
}

std::optional<absl::Status> ErrorOf(const ReplyResult& reply) {
  if (const auto* refusal = std::get_if<Refusal>(&reply)) {
    return net::EtcdError(*refusal);
  }
  const Reason* const error = RejectionOf(reply);
  if (HasError(reply, Reason::kReplyForgotten)) {
    return net::EtcdError(Reason::kResponseDropped);
  }
  return error == nullptr ? std::nullopt : std::optional(net::EtcdError(*error));
}

std::optional<rpc::Status> ErrorOf(const ReplyResult& reply, Api api, const ServiceContext& node) {
  if (api == Api::kEtcd) {
    const std::optional<absl::Status> error = ErrorOf(reply);
    return error ? std::optional(ToStatus(*error)) : std::nullopt;
  }
  if (const auto* refusal = std::get_if<Refusal>(&reply)) {
    net::Error error = net::FromRefusal(*refusal, node.directory->ClientAddressOf(refusal->leader));
    if (error.kind == net::ErrorKind::kNotLeader && !error.leader_address.empty()) {
      // Some clients see only the text.
      absl::StrAppend(&error.text, ": node ", error.leader.value, " is the leader, at ",
                      error.leader_address);
    }
    return ToStatus(error);
  }
  const Reason* const error = RejectionOf(reply);
  return error == nullptr ? std::nullopt : std::optional(ToStatus(net::FromRejection(*error)));
}

void Batcher::Flush() {
  if (!batch_.empty()) {
    const std::size_t size = batch_.size();
    dispatcher_.Submit(std::exchange(batch_, {}), Dispatcher::Execution::kMayRunInline);
    batch_.reserve(size);  // growing would move each request again
  }
}

void UnaryCall::Succeed(const google::protobuf::MessageLite& response,
                        std::unique_ptr<rpc::MessageTail> rest) {
  SetMessage(response, std::move(rest));
  const std::uint64_t unreserved =
      message.size() - std::min<std::uint64_t>(message.size(), hold.bytes());
  if (!is_report) {
    built.Resize(unreserved > rpc::kSmallResponseBytes ? unreserved : 0);
  } else if (!built.TryResize(unreserved)) {
    std::string().swap(message);
    return End(NoMemoryForCall(api));
  }
  End({});
}

void UnaryCall::End(rpc::Status result) {
  status = std::move(result);
  const Instant now = node.Now();
  // The client and the node time out at the same moment. The code must not depend on which is first.
  if (api == Api::kNative && !status.ok() && now >= deadline) {
    status.code = absl::StatusCode::kDeadlineExceeded;
  }
  node.metrics->CountRequest(metric, status.code, now - began);
  const std::size_t bytes = message.size() + (tail == nullptr ? 0 : tail->bytes());
  if (trace && continuation != nullptr) {
    trace->Discard();
  } else if (trace) {
    trace->sent_bytes = bytes;
    trace->has_failed = !status.ok() && !status.is_redirect;
    if (bytes <= rpc::kSmallResponseBytes) {  // it does not have to wait for its client
      trace->Finish(now);
    }
  }
}

void UnaryCall::Fail(const absl::Status& error) {
  End(api == Api::kEtcd ? ToStatus(error)
                        : ToStatus(net::InvalidError(std::string(error.message()))));
}

bool UnaryCall::FailIfError() {
  const std::optional<rpc::Status> error = ErrorOf(*reply, api, node);
  if (error) {
    End(*error);
  }
  return error.has_value();
}

Instant UnaryCall::ReplyDeadline() const {
  if (api == Api::kEtcd) {
    return std::min(deadline, began + node.thresholds.request_timeout);
  }
  return deadline == Instant::Never() ? began + kDefaultTimeout : deadline;
}

void UnaryCall::Complete() {
  if (reply) {
    is_read_ = std::holds_alternative<ReadResult>(*reply);
  }
  if (responder != nullptr) {
    std::exchange(responder, nullptr)(*this);  // frees what the response was built from
  }
  reply.reset();  // frees the values, which may be large
  rpc::Call::Complete();
}

void ReturnCall(CallPtr& call, Responder responder) {
  call->responder = std::move(responder);
  rpc::Call::Return(std::move(call));
}

void RefuseForMemory(CallPtr& call) {
  ReturnCall(call, [](UnaryCall& done) { done.End(NoMemoryForCall(done.api)); });
}

ReplyCallback ReturnWithReply(CallPtr& call, Responder responder) {
  call->responder = std::move(responder);
  return [waiting = call.release()](ReplyResult&& reply, MemoryHold&& hold) {
    waiting->reply = std::move(reply);
    waiting->hold = std::move(hold);
    rpc::Call::Return(CallPtr(waiting));
  };
}

void SubmitCall(CallPtr& call, Dispatcher::ClientRequest&& request, Responder responder) {
  Batcher& batcher = *call->batcher;
  request.credentials = std::move(call->credentials);
  request.client = call->peer == nullptr ? 1 : ClientIdOf(*call->peer);  // 1: the node itself
  request.is_paced = call->has_flow_control;
  request.cancellation = call->cancellation;
  RequestTrace& trace = call->StartTrace();
  trace.Classify(request.body);
  request.trace = &trace;
  request.arrived = call->began;
  request.done = ReturnWithReply(call, std::move(responder));
  batcher.Submit(std::move(request));
}

void RespondFromStatus(CallPtr& call, std::function<void(UnaryCall&, const Status&)> respond) {
  Dispatcher& dispatcher = *call->node.dispatcher;
  dispatcher.GetStatus([waiting = call.release(),
                        respond = std::move(respond)](const Status* status) mutable {
    CallPtr served(waiting);
    if (status == nullptr) {
      served->reply = Refusal{Reason::kStopping};
      ReturnCall(served, &UnaryCall::FailIfError);
    } else if (!served->built.TryResize(std::max(served->built.bytes(), MemoryOfStatus(*status)))) {
      RefuseForMemory(served);
    } else {
      ReturnCall(served, [respond = std::move(respond), copy = *status](UnaryCall& done) {
        respond(done, copy);
      });
    }
  });
}

rpc::Methods MethodsOf(const std::vector<RpcTable>& tables, const ServiceContext* node,
                       Batcher* batcher) {
  rpc::Methods methods;
  for (const RpcTable& table : tables) {
    for (const Rpc& bound : table) {
      const methods::Row& row = *bound.row;
      rpc::Method& method = methods[row.path] = {.open = bound.open};
      if (bound.handler == nullptr) {
        continue;
      }
      CORE_ASSERT(row.label != methods::kNoLabel);
      method.make = [node, batcher, api = ApiOf(row.path), metric = Method(row.label)] {
        return std::make_unique<UnaryCall>(node, batcher, api, metric);
      };
      method.serve = [handler = bound.handler, &row](std::unique_ptr<rpc::Call> made) {
        CallPtr call(static_cast<UnaryCall*>(made.release()));
        call->is_slow_method = row.Has(methods::kSlow);
        call->is_report = row.cost.is_report();
        call->received_bytes = static_cast<std::uint32_t>(call->request.size());
        const absl::Status status = handler(call);
        CORE_ASSERT(status.ok() == (call == nullptr));
        if (!status.ok()) {
          call->Fail(status);
          ReturnCall(call, nullptr);
        }
      };
    }
  }
  return methods;
}

}  // namespace lockstep::server
