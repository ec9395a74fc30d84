// Calls that need several requests to the replica, and may watch keys in between: locks, elections and scans. Steps are
// chained by callbacks, so a waiting call holds no thread.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_

#include <google/protobuf/message_lite.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/watch.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/streams.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server::etcd {

class MultiStepCall;

// Routes replies and watch responses to the open multi-step calls. Used on the port's thread.
class MultiStepCalls final : public WatchSink {
 public:
  // `context` must outlive this. `run` is not used before the first call.
  MultiStepCalls(const ServiceContext* context, RunOnPort run)
      : context_(*context), run_(std::move(run)) {}

  // Submits a request with the member's own permissions, independently of any call, and ignores the reply.
  void SubmitDetached(RequestBody body);
  // Submits a request with `credentials`, independently of any call. Calls `next` with the reply, even an error.
  void SubmitDetachedAs(kv::Credentials credentials, RequestBody body,
                        std::function<void(const ReplyResult&)> next);

  void Deliver(std::vector<WatchResponse> responses) override;

 private:
  friend class MultiStepCall;

  void Submit(RequestBody body, kv::Credentials credentials, std::uint64_t client,
              ReplyCallback done);

  const ServiceContext& context_;
  RunOnPort run_;
  OpenStreams<MultiStepCall> open_;
};

// A call with one request message. It is destroyed when either side ends it, and its remaining steps do not run.
class MultiStepCall : public rpc::Exchange {
 public:
  // `calls` and `client` must outlive the call.
  MultiStepCall(MultiStepCalls* calls, rpc::Client* client);
  ~MultiStepCall() override;

  void OnMessage(std::string message) final;
  void OnHalfClosed() final;
  void OnWritable() final;

 protected:
  using Next = std::function<void(const ReplyResult&)>;
  // Receives events, or null if the watch was canceled and events may have been missed.
  using EventCallback = std::function<void(const WatchEvents*)>;

  virtual void Start(const std::string& request) = 0;
  // Converts an error to the status that the client receives.
  virtual rpc::Status StatusOf(const absl::Status& error) const;

  // Called once, before a failed call ends.
  virtual void BeforeFailure() {}

  rpc::Client& client() const { return client_; }
  MultiStepCalls& calls() const { return calls_; }
  const ServiceContext& node() const { return calls_.context_; }

  // Submits `body`, and calls `next` on success. An error fails the call. If the call has ended before the reply,
  // `if_ended` gets the result or the error instead, and must not use the call.
  void Submit(RequestBody body, Next next, Next if_ended = nullptr);
  // Like Submit(), but retries the read after a leader change.
  void SubmitRead(Read read, Next next);
  // Like Submit(), but also passes errors to `next`.
  void TrySubmit(RequestBody body, Next next, Next if_ended = nullptr);

  const kv::Credentials& RefreshCredentials();
  // Lets the call outlive its token, as a watch does: later steps have the permissions of the token's user. Then calls
  // `next`. REQUIRES: the last step has succeeded, so the token was valid.
  void OutliveToken(std::function<void()> next);

  // Calls `on_events` for the changes from revision `create.start` on, until StopWatching().
  // REQUIRES: no watch is active; the range is not empty; `create.start` is not 0.
  void Watch(CreateWatch create, EventCallback on_events);
  void StopWatching();

  // Sends one message of a streaming response.
  void Send(const google::protobuf::MessageLite& message) { client_.Send(message); }
  // Whether the send buffer has capacity. If not, OnClientWritable() is called once it has.
  bool IsWritable() const { return client_.waiting_bytes() <= rpc::Client::kWritableBelowBytes; }
  virtual void OnClientWritable() {}
  // These end the call, unless it has already ended.
  void Succeed(const google::protobuf::MessageLite& response);
  void Succeed();  // the response was sent through client()
  void Fail(const absl::Status& error);

 private:
  friend class MultiStepCalls;

  void OnWatchResponse(const WatchResponse& response);

  MultiStepCalls& calls_;
  rpc::Client& client_;
  const WatchStreamId id_;       // identifies the call, even without a watch
  kv::Credentials credentials_;  // used by the last step
  bool outlives_token_ = false;  // credentials_ is final
  bool has_begun_ = false;
  bool has_ended_ = false;
  bool has_watched_ = false;
  WatchId watch_ = 0;        // the latest watch
  EventCallback on_events_;  // null if no watch is active
  std::uint64_t unacknowledged_bytes_ = 0;
  int read_retries_ = 0;
};

// A call of the Lock or Election service. In etcd these are clients of the other services, so their errors have the
// usual text but the code UNKNOWN.
class ConcurrencyCall : public MultiStepCall {
 public:
  using MultiStepCall::MultiStepCall;

 protected:
  rpc::Status StatusOf(const absl::Status& error) const override;
};

// Returns a method that constructs a `Kind`, a subclass of MultiStepCall, for each call.
template <class Kind>
rpc::Method MethodOf(MultiStepCalls* calls) {
  return {.open = [calls](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
    return std::make_unique<Kind>(calls, client);
  }};
}

// A call with a single request to the replica. `Kind` has two functions:
//   static absl::StatusOr<RequestBody> Prepare(const Request&);
//   static absl::Status FillResponse(const ReplyResult&, Response*);  // all but the header
template <class Request, class Response, class Kind>
class SingleStepCall final : public ConcurrencyCall {
 public:
  using ConcurrencyCall::ConcurrencyCall;

 private:
  void Start(const std::string& bytes) override {
    Request request;
    if (!request.ParseFromString(bytes)) {
      Fail(MalformedRequest());
      return;
    }
    absl::StatusOr<RequestBody> body = Kind::Prepare(request);
    if (!body.ok()) {
      Fail(body.status());
      return;
    }
    MultiStepCall::Submit(*std::move(body), [this](const ReplyResult& reply) {
      Response response;
      FillHeader(node(), RevisionOf(reply), response.mutable_header());
      if (const absl::Status filled = Kind::FillResponse(reply, &response); filled.ok()) {
        Succeed(response);
      } else {
        Fail(filled);
      }
    });
  }
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_
