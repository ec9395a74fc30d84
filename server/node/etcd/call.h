// The common path of unary calls in etcd's API: parse the request, submit it to the replica, and encode the response.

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
#include "server/node/etcd/errors.h"
#include "server/node/native/call.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/request_metrics.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server::etcd {

namespace pb = etcdserverpb;

// A unary call of etcd's API. It ends with Succeed(), Fail() or ContinueWith(), which record its metrics.
class EtcdCall : public rpc::Call {
 public:
  void Succeed(const google::protobuf::MessageLite& response,
               std::unique_ptr<rpc::MessageTail> rest = nullptr);
  void Fail(const absl::Status& error);
  // Delegates the response to a streaming exchange.
  void ContinueWith(rpc::Continuation exchange);

  // Returns the client's deadline, capped by the request timeout.
  Instant ReplyDeadline() const {
    return std::min(deadline, began + node->thresholds.request_timeout);
  }

  // The method's handler sets these first.
  const ServiceContext* node = nullptr;
  Method method = Method::kPut;

 private:
  void Count();
};

// Sets the cluster ID, member ID, Raft term and store revision.
void FillHeader(const ServiceContext& node, Revision revision, pb::ResponseHeader* header);
// Returns the store revision in `reply`, or 0 if it has none.
Revision RevisionOf(const ReplyResult& reply);

template <class Response>
using EncodeWithTail = std::function<std::unique_ptr<rpc::MessageTail>(
    ReplyResult&, std::size_t piece_bytes, Response*)>;

// Creates unary methods, and submits their requests to the dispatcher in batches. Used only on the port's thread.
class Batcher {
 public:
  explicit Batcher(const ServiceContext* context) : context_(*context) {}

  const ServiceContext& context() const { return context_; }
  // Sets `request.forwards`, and buffers the request until Flush().
  void Submit(Dispatcher::ClientRequest request);
  void Flush();

  // A decoded request for the replica, and the functions that convert its reply. `encode` fills all of the response but
  // the header.
  template <class Response>
  struct Prepared {
    RequestBody body;
    std::function<void(ReplyResult&, Response*)> encode;
    std::optional<absl::Status> (*error_of)(const ReplyResult&) = &ErrorOf;
    // If set, replaces `encode`. It moves large fields from the reply into the tail that it returns.
    EncodeWithTail<Response> encode_with_tail = nullptr;
    // Sends a response that the replica refuses as too large.
    rpc::Continuation if_too_large = nullptr;
  };
  // Returns a unary method. `prepare` validates and decodes each request.
  template <class Request, class Response>
  rpc::Method Unary(Method method,
                    std::function<absl::StatusOr<Prepared<Response>>(Request)> prepare);
  // As above, for a response whose encoding does not depend on the request.
  template <class Request, class Response>
  rpc::Method Unary(Method method, absl::StatusOr<RequestBody> (*decode)(Request),
                    void (*encode)(ReplyResult&, Response*));

 private:
  const ServiceContext& context_;
  std::vector<Dispatcher::ClientRequest> batch_;
};

// ---- Request parsing, and the implementation of the templates

// Like ParseFromString(), but accepts transactions that are nested deeper than protobuf's default limit.
bool ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request);
absl::Status MalformedRequest();
// Returns etcd's error if a request of `bytes` exceeds the size limit.
absl::Status CheckSize(std::size_t bytes, const ServiceContext& node);

template <class Response>
class ReplicaCall final : public EtcdCall {
 public:
  bool is_slow() const override { return hold.bytes() >= ResponseBudget::kLarge; }
  bool blocks_others() const override { return hold.is_contended(); }

  void Complete() override {
    if (!reply) {
      return;  // the call failed before it was submitted
    }
    node->metrics->CountOperations(*reply);
    const auto* const refusal = std::get_if<Refusal>(&*reply);
    if (refusal != nullptr && refusal->is_response_too_large && if_too_large != nullptr) {
      ContinueWith(std::move(if_too_large));
    } else if (const std::optional<absl::Status> error = error_of(*reply)) {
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
    reply.reset();  // frees the values, which may be large
  }

  std::function<void(ReplyResult&, Response*)> encode;
  std::optional<absl::Status> (*error_of)(const ReplyResult&) = &ErrorOf;
  EncodeWithTail<Response> encode_with_tail;
  rpc::Continuation if_too_large;
  std::optional<ReplyResult> reply;
  ResponseBudget::Hold hold;  // until the client has read the response
};

template <class Request, class Response>
rpc::Method Batcher::Unary(Method method,
                           std::function<absl::StatusOr<Prepared<Response>>(Request)> prepare) {
  using Kind = ReplicaCall<Response>;
  return rpc::Unary<Kind>([this, method, prepare = std::move(prepare)](std::unique_ptr<Kind> call) {
    call->node = &context_;
    call->method = method;
    const auto read = [&]() -> absl::StatusOr<Prepared<Response>> {
      const std::string bytes = std::exchange(call->request, {});
      if (absl::Status size = CheckSize(bytes.size(), context_); !size.ok()) {
        return size;
      }
      Request request;
      return ParseRequest(bytes, &request) ? prepare(std::move(request)) : MalformedRequest();
    };
    absl::StatusOr<Prepared<Response>> prepared = read();
    if (!prepared.ok()) {
      call->Fail(prepared.status());
      rpc::Call::Return(std::move(call));
      return;
    }
    call->encode = std::move(prepared->encode);
    call->error_of = prepared->error_of;
    call->encode_with_tail = std::move(prepared->encode_with_tail);
    call->if_too_large = call->has_flow_control ? std::move(prepared->if_too_large) : nullptr;
    if (Read* const as_read = std::get_if<Read>(&prepared->body)) {
      as_read->is_buffered = !call->has_flow_control;
      as_read->memory_bytes_max =
          call->if_too_large != nullptr ? context_.thresholds.streamed_range_bytes : 0;
    }
    Dispatcher::ClientRequest request{.body = std::move(prepared->body),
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
      method, [decode, encode](Request request) -> absl::StatusOr<Prepared<Response>> {
        absl::StatusOr<RequestBody> body = decode(std::move(request));
        if (!body.ok()) {
          return body.status();
        }
        return Prepared<Response>{*std::move(body), encode};
      });
}

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
