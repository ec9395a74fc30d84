// Calls that need several requests to the replica, and may watch keys in between: locks, elections and scans. Their
// handlers are coroutines on the client port's network thread, so a waiting call holds no thread.
//
// When a call ends, its handler is not resumed, and is destroyed where it is suspended. Cleanup therefore belongs in
// the destructors of locals. GCC 12 restricts how `co_await` may be written: see core/kv/mvcc/task.h.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_

#include <coroutine>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/kv/mvcc/task.h"
#include "core/watch.h"
#include "server/node/base/cancel_token.h"
#include "server/node/etcd/call.h"

namespace lockstep::server::etcd {

using kv::Task;
using ReplyHandler = std::function<void(const ReplyResult&)>;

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
  void SubmitDetachedAs(kv::Credentials credentials, RequestBody body, ReplyHandler next);

  void Deliver(std::vector<WatchResponse> responses) override;

 private:
  friend class MultiStepCall;

  void Submit(RequestBody body, kv::Credentials credentials, std::uint64_t client,
              bool continues_call, ReplyCallback done, RequestRecord* trace = nullptr,
              CancelToken cancellation = {});

  const ServiceContext& context_;
  RunOnPort run_;
  OpenStreams<MultiStepCall> open_;
};

// A call with one request message. It is destroyed after either side has ended it.
class MultiStepCall final : public rpc::Exchange {
 public:
  // Sends the responses through client(), and returns the call's status. `request` is valid until it first suspends.
  using Handler = std::function<Task<absl::Status>(MultiStepCall&, const std::string& request)>;
  // In etcd, Lock and Election are clients of the other services, so all their errors have the code UNKNOWN.
  // A lack of memory and a user's limit, which etcd does not report, keep their code.
  enum class Codes : std::uint8_t { kExact, kUnknown };

  // `calls` and `client` must outlive the call.
  MultiStepCall(MultiStepCalls* calls, rpc::Client* client, Handler handler, Codes codes);
  ~MultiStepCall() override;

  void OnMessage(std::string message) override;
  void OnHalfClosed() override;
  void OnWritable() override;
  bool blocks_others() const override;

  rpc::Client& client() const { return client_; }
  MultiStepCalls& calls() const { return calls_; }
  const ServiceContext& node() const { return calls_.context_; }

  // Submits `body`, and returns the reply, which may be an error. If the call ends before the reply, the request is
  // canceled. With `if_ended` it goes on, and a copy of `if_ended` gets the reply, and must not use the call.
  Task<ReplyResult> TrySubmit(RequestBody&& body, const ReplyHandler* if_ended = nullptr);
  // Like TrySubmit(), but aborts the call on an error.
  Task<ReplyResult> Submit(RequestBody&& body, const ReplyHandler* if_ended = nullptr);
  // Like Submit(), but retries the read after a leader change.
  Task<ReadResult> SubmitRead(const Read& read);
  // Fails the call. `co_await` on the result never returns.
  [[nodiscard]] std::suspend_always Abort(const absl::Status& error);

  const kv::Credentials& RefreshCredentials();
  // Lets the call outlive its token, as a watch does: later steps have the permissions of the token's user.
  // REQUIRES: the last step has succeeded, so the token was valid.
  Task<> OutliveToken();

  // Watches from revision `create.start` on. Until StopWatching(), the handler may await only NextEvents().
  // REQUIRES: the range is not empty; `create.start` is not 0.
  void Watch(CreateWatch create);
  // Returns events that are valid until the next suspension, or null if the watch was canceled.
  Task<const WatchEvents*> NextEvents();
  void StopWatching();
  // If the member has no memory for a watch, the call then ends with UNAVAILABLE instead of RESOURCE_EXHAUSTED.
  void MarkResumable() { is_resumable_ = true; }

  // Fills the header of `response`, and sends it.
  template <class Response>
  void Send(Response response, Revision revision) {
    FillHeader(node(), revision, response.mutable_header());
    client_.Send(response);
  }
  // Counts the call as RequestKind::kOther, without a key, instead of as its first step.
  void CountAsOther() { is_named_by_first_step_ = false; }
  // Counts response bytes in the activity table. REQUIRES: Codes::kExact, and a step has completed.
  void CountSent(std::uint64_t bytes) { trace_->sent_bytes += bytes; }
  // Waits until the port has sent all responses.
  Task<> AwaitWritable();

 private:
  friend class MultiStepCalls;

  // Suspends the handler until Resume() is called with `handle`.
  struct Suspend : std::suspend_always {
    explicit Suspend(std::coroutine_handle<>* to) : handle(to) {}
    void await_suspend(std::coroutine_handle<> waiter) const { *handle = waiter; }
    std::coroutine_handle<>* handle;
  };

  void Resume(std::coroutine_handle<>& handle);
  void EndIfReturned();
  void End(const absl::Status& status);
  void Finish(const absl::Status& status);  // keeps the code
  void OnWatchResponse(const WatchResponse& response);
  // Releases the memory of the replies and events so far, and returns true, unless the port still holds responses.
  bool ReleaseIfDelivered();

  MultiStepCalls& calls_;
  rpc::Client& client_;
  const WatchStreamId id_;       // identifies the call, even without a watch
  kv::Credentials credentials_;  // used by the last step
  bool outlives_token_ = false;  // credentials_ is final
  bool has_begun_ = false;
  bool has_submitted_ = false;
  bool has_ended_ = false;
  bool is_resumable_ = false;
  WatchId watch_ = 0;                       // the latest watch, or 0
  std::uint64_t unacknowledged_bytes_ = 0;  // of watch responses, not yet reported as read
  bool holds_large_events_ = false;         // among them
  CancelToken cancellation_;
  const std::shared_ptr<void> attachment_ = cancellation_.Attach();

  // A scan counts as one request. A lock or election waits between its steps, so each of them counts instead.
  std::shared_ptr<RequestTrace> trace_;
  std::size_t untraced_bytes_ = 0;  // of the request
  bool is_named_by_first_step_ = true;

  const Handler handler_;
  const Codes codes_;
  Task<absl::Status> task_;
  // At most one of these is set.
  std::coroutine_handle<> awaits_reply_;
  std::coroutine_handle<> awaits_events_;
  std::coroutine_handle<> awaits_writable_;
  // These pass a result to the handler during Resume().
  ReplyResult* reply_ = nullptr;
  std::vector<MemoryHold> unread_;  // of the replies, while the port holds what was made of them
  const WatchEvents* events_ = nullptr;
};

// Returns a stream handler that parses the request, and runs the coroutine `handle`. `calls` must outlive it.
template <class Request>
StreamHandler MultiStep(MultiStepCalls* calls,
                        Task<absl::Status> (*handle)(MultiStepCall&, Request),
                        MultiStepCall::Codes codes = MultiStepCall::Codes::kExact) {
  const auto start = [handle](MultiStepCall& call, const std::string& bytes) {
    Request request;
    const bool is_valid = request.ParseFromString(bytes);
    request.DiscardUnknownFields();  // the coroutine keeps the request while it waits
    return is_valid ? handle(call, std::move(request)) : MalformedRequest();
  };
  return [=](rpc::Client* client) {
    return std::make_unique<MultiStepCall>(calls, client, start, codes);
  };
}

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_
