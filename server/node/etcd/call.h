// What the calls of etcd's API have in common: how a request reaches the replica, and how its answer gets
// a header.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
#define LOCKSTEP_SERVER_NODE_ETCD_CALL_H_

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/native/call.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/request_metrics.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server::etcd {

namespace pb = etcdserverpb;

// Ends with one of Succeed() and Fail(), which count it.
class EtcdCall : public rpc::Call {
 public:
  void Succeed(const google::protobuf::MessageLite& answer,
               std::unique_ptr<rpc::MessageTail> rest = nullptr);
  void Fail(const absl::Status& error);
  // Or leaves the response to an exchange.
  void ContinueWith(rpc::Continuation exchange);

  // For a call that does not wait beyond the request timeout.
  Instant ReplyDeadline() const {
    return std::min(deadline, began + node->thresholds.request_timeout);
  }

  // Set by whoever serves it, first of all.
  const ServiceContext* node = nullptr;
  Method method = Method::kPut;

 private:
  void Count();
};

// Who answers. `revision` is the store's.
void FillHeader(const ServiceContext& node, Revision revision, pb::ResponseHeader* header);
// As a reply tells it; 0 if it does not.
Revision RevisionOf(const ReplyResult& reply);

// Why `reply` is no answer; nullopt if it is one.
std::optional<absl::Status> WhyFailed(const ReplyResult& reply);

template <class Response>
using EncodeWithTail = std::function<std::unique_ptr<rpc::MessageTail>(
    ReplyResult&, std::size_t piece_bytes, Response*)>;

// Hands the requests of a turn to the driver in one step. Belongs to the thread of the port whose methods
// it makes.
class Batcher {
 public:
  explicit Batcher(const ServiceContext* context) : context_(*context) {}

  const ServiceContext& context() const { return context_; }
  // Sets `request.forwards`.
  void Submit(Dispatcher::ClientRequest request);
  void Flush();

  // What the replica is to be asked for, what fills the answer, but for its header, and what says why
  // there is none.
  template <class Response>
  struct Asked {
    RequestBody body;
    std::function<void(ReplyResult&, Response*)> encode;
    std::optional<absl::Status> (*why_failed)(const ReplyResult&) = &WhyFailed;
    // In place of `encode`. Returns further fields, which it takes out of the reply.
    EncodeWithTail<Response> encode_with_tail = nullptr;
    // Sends a response that the replica refuses as too large.
    rpc::Continuation if_too_large = nullptr;
  };
  // A method with one request and one answer. `ask` makes an Asked of a request, or says what is wrong with
  // it.
  template <class Request, class Response>
  rpc::Method Unary(Method method, std::function<absl::StatusOr<Asked<Response>>(Request)> ask);
  // For answers that do not depend on the request.
  template <class Request, class Response>
  rpc::Method Unary(Method method, absl::StatusOr<RequestBody> (*decode)(Request),
                    void (*encode)(ReplyResult&, Response*));

 private:
  const ServiceContext& context_;
  std::vector<Dispatcher::ClientRequest> gathered_;
};

// ---- Only templates follow.

// As ParseFromString(), but for transactions that are nested deeper than protobuf's default allows.
bool ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request);
absl::Status MalformedRequest();
// Whether a request may have so many bytes.
absl::Status CheckSize(std::size_t bytes, const ServiceContext& node);

template <class Response>
class ReplicaCall final : public EtcdCall {
 public:
  bool takes_long() const override { return hold.bytes() >= ResponseBudget::kLarge; }
  bool blocks_others() const override { return hold.is_contended(); }

  void Complete() override {
    if (!reply) {
      return;  // it has failed before the replica had it
    }
    node->metrics->CountOperations(*reply);
    const auto* const refusal = std::get_if<Refusal>(&*reply);
    if (refusal != nullptr && refusal->is_response_too_large && if_too_large != nullptr) {
      ContinueWith(std::move(if_too_large));
    } else if (const std::optional<absl::Status> error = why_failed(*reply)) {
      Fail(*error);
    } else {
      Response response;
      FillHeader(*node, RevisionOf(*reply), response.mutable_header());
      std::unique_ptr<rpc::MessageTail> rest;
      if (encode_with_tail != nullptr) {
        rest = encode_with_tail(*reply, node->thresholds.encoded_piece_bytes, &response);
      } else {
        encode(*reply, &response);
      }
      Succeed(response, std::move(rest));
    }
    reply.reset();  // its values may be large, and are encoded
  }

  std::function<void(ReplyResult&, Response*)> encode;
  std::optional<absl::Status> (*why_failed)(const ReplyResult&) = &WhyFailed;
  EncodeWithTail<Response> encode_with_tail;
  rpc::Continuation if_too_large;
  std::optional<ReplyResult> reply;
  ResponseBudget::Hold hold;  // for as long as the client does not have all of the answer
};

template <class Request, class Response>
rpc::Method Batcher::Unary(Method method,
                           std::function<absl::StatusOr<Asked<Response>>(Request)> ask) {
  using Kind = ReplicaCall<Response>;
  return rpc::Unary<Kind>([this, method, ask = std::move(ask)](std::unique_ptr<Kind> call) {
    call->node = &context_;
    call->method = method;
    const auto read = [&]() -> absl::StatusOr<Asked<Response>> {
      const std::string bytes = std::exchange(call->request, {});
      if (absl::Status size = CheckSize(bytes.size(), context_); !size.ok()) {
        return size;
      }
      Request request;
      return ParseRequest(bytes, &request) ? ask(std::move(request)) : MalformedRequest();
    };
    absl::StatusOr<Asked<Response>> asked = read();
    if (!asked.ok()) {
      call->Fail(asked.status());
      rpc::Call::Return(std::move(call));
      return;
    }
    call->encode = std::move(asked->encode);
    call->why_failed = asked->why_failed;
    call->encode_with_tail = std::move(asked->encode_with_tail);
    call->if_too_large = call->has_flow_control ? std::move(asked->if_too_large) : nullptr;
    if (Read* const as_read = std::get_if<Read>(&asked->body)) {
      as_read->is_buffered = !call->has_flow_control;
      as_read->memory_bytes_max =
          call->if_too_large != nullptr ? context_.thresholds.streamed_range_bytes : 0;
    }
    Dispatcher::ClientRequest request{.body = std::move(asked->body),
                                      .deadline = call->deadline,
                                      .done = nullptr,
                                      .waits_for_leader = call->metadata.waits_for_leader(),
                                      .credentials = call->if_too_large == nullptr
                                                         ? std::move(call->credentials)
                                                         : call->credentials,
                                      .client = ClientOf(call->peer),
                                      .is_paced = call->has_flow_control,
                                      .cancellation = call->cancellation,
                                      .stuck_timeout = context_.thresholds.request_timeout};
    request.done = ReturnWithReply(std::move(call));
    Submit(std::move(request));
  });
}

template <class Request, class Response>
rpc::Method Batcher::Unary(Method method, absl::StatusOr<RequestBody> (*decode)(Request),
                           void (*encode)(ReplyResult&, Response*)) {
  return Unary<Request, Response>(
      method, [decode, encode](Request request) -> absl::StatusOr<Asked<Response>> {
        absl::StatusOr<RequestBody> body = decode(std::move(request));
        if (!body.ok()) {
          return body.status();
        }
        return Asked<Response>{*std::move(body), encode};
      });
}

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
