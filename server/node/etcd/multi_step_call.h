// Calls that take more than one request to the replica: they ask for something, watch keys, and ask again.
// A call that waits costs memory alone.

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

// What all calls share. Belongs to the thread of the port that has their methods.
class MultiStepCalls final : public WatchSink {
 public:
  // `context` must outlive this; `run` is called from when the methods are.
  MultiStepCalls(const ServiceContext* context, RunOnPort run)
      : context_(*context), run_(std::move(run)) {}

  // Asks for something that is to be done whatever becomes of the call that wants it, and of its
  // user's permissions.
  void Order(RequestBody body);
  // The same with a user's permissions. Then calls `next`, also after an error.
  void OrderAs(kv::Credentials credentials, RequestBody body,
               std::function<void(const ReplyResult&)> next);

  void Take(std::vector<WatchResponse> answers) override;

 private:
  friend class MultiStepCall;

  void Submit(RequestBody body, kv::Credentials credentials, std::uint64_t client,
              ReplyCallback done);

  const ServiceContext& context_;
  RunOnPort run_;
  OpenStreams<MultiStepCall> open_;
};

// One call. It takes one message, and is destroyed when the call is over, whoever ended it: what was to be
// done next is not done then.
class MultiStepCall : public rpc::Exchange {
 public:
  // `all` and `client` must outlive the call.
  MultiStepCall(MultiStepCalls* all, rpc::Client* client);
  ~MultiStepCall() override;

  void OnMessage(std::string message) final;
  void OnHalfClosed() final;
  void OnWritable() final;

 protected:
  using Next = std::function<void(const ReplyResult&)>;
  // Null: what has changed is not known any more.
  using News = std::function<void(const WatchEvents*)>;

  virtual void Start(const std::string& request) = 0;
  // As the client is told.
  virtual rpc::Status StatusOf(const absl::Status& error) const;

  // Called once, before a failed call ends.
  virtual void BeforeFailure() {}

  rpc::Client& client() const { return client_; }
  MultiStepCalls& all() const { return all_; }
  const ServiceContext& node() const { return all_.context_; }

  // Goes on with `next` once the replica has done it. If it does not, the call ends with the reason.
  // If the call is over by then, `if_left` gets the result or the error, and must not use the call.
  void Ask(RequestBody body, Next next, Next if_left = nullptr);
  // The same for a read, which is asked for again when the leader changes meanwhile.
  void AskToRead(Read read, Next next);
  // Goes on with `next` whatever the replica says.
  void Try(RequestBody body, Next next, Next if_left = nullptr);

  const kv::Credentials& RefreshCredentials();
  // Lets the call outlive its token, as a watch does: the later steps have the permissions of the token's user.
  // Then goes on with `next`. REQUIRES: the last step has succeeded, so the token was valid.
  void OutliveToken(std::function<void()> next);

  // Calls `news` with what changes from the revision `create.start` on, until StopWatching().
  // REQUIRES: nothing is watched; the range is not empty; `create.start` is not 0.
  void Watch(CreateWatch create, News news);
  void StopWatching();

  // One message of the answer.
  void Tell(const google::protobuf::MessageLite& message) { client_.Send(message); }
  // Whether the client has taken so much that more can be told. OnClientWritable() follows if not.
  bool IsWritable() const { return client_.waiting_bytes() <= rpc::Client::kWritableBelowBytes; }
  virtual void OnClientWritable() {}
  // The end of it. Nothing is done if there was one.
  void Succeed(const google::protobuf::MessageLite& answer);
  void Succeed();  // the response was sent through client()
  void Fail(const absl::Status& error);

 private:
  friend class MultiStepCalls;

  void Hear(const WatchResponse& answer);

  MultiStepCalls& all_;
  rpc::Client& client_;
  const WatchStreamId id_;       // also if nothing is watched
  kv::Credentials credentials_;  // of the last step
  bool outlives_token_ = false;  // credentials_ is final
  bool has_begun_ = false;
  bool has_ended_ = false;
  bool has_watched_ = false;
  WatchId watch_ = 0;  // the last one
  News news_;          // null: nothing is watched
  std::uint64_t untaken_ = 0;
  int repeats_ = 0;  // of reads
};

// A call to a service that is a client of the others in etcd. So errors have their usual words there, and
// the code UNKNOWN.
class ConcurrencyCall : public MultiStepCall {
 public:
  using MultiStepCall::MultiStepCall;

 protected:
  rpc::Status StatusOf(const absl::Status& error) const override;
};

// A method whose calls are calls of type `Kind`, which is made of `all` and of the client.
template <class Kind>
rpc::Method MethodOf(MultiStepCalls* all) {
  return {.open = [all](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
    return std::make_unique<Kind>(all, client);
  }};
}

// A call that asks the replica once. `Kind` has two functions:
//   static absl::StatusOr<RequestBody> Ask(const Request&);
//   static absl::Status Answer(const ReplyResult&, Response*);  // all but the header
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
    absl::StatusOr<RequestBody> body = Kind::Ask(request);
    if (!body.ok()) {
      Fail(body.status());
      return;
    }
    MultiStepCall::Ask(*std::move(body), [this](const ReplyResult& reply) {
      Response response;
      FillHeader(node(), RevisionOf(reply), response.mutable_header());
      if (const absl::Status answered = Kind::Answer(reply, &response); answered.ok()) {
        Succeed(response);
      } else {
        Fail(answered);
      }
    });
  }
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MULTI_STEP_CALL_H_
