// The path of a unary call in both APIs (etcd's, and the native lockstep.v1), and the binding of handlers to methods.
//
// A handler decodes the request on the port's thread, and submits it with a responder. The
// reply returns the call to its port, which runs the responder to encode the response.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_UNARY_CALL_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_UNARY_CALL_H_

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "net/reason.h"
#include "server/node/rpc/call.h"
#include "server/node/rpc/method_table.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

using rpc::Access;

enum class Api : std::uint8_t { kNative, kEtcd };

inline Api ApiOf(std::string_view path) {
  return path.starts_with("/lockstep.") ? Api::kNative : Api::kEtcd;
}

// These convert an error of the native API, or of etcd's, to the status that the client receives.
rpc::Status ToStatus(const net::Error& error);
rpc::Status ToStatus(const absl::Status& error);
// Returns the refusal of a call for which there is no memory now.
rpc::Status NoMemoryForCall(Api api);

// These return the error in `reply`, or nullopt on success. The first returns it in etcd's form.
std::optional<absl::Status> ErrorOf(const ReplyResult& reply);
std::optional<rpc::Status> ErrorOf(const ReplyResult& reply, Api api, const ServiceContext& node);

// Returns the result of a command. REQUIRES: `reply` holds a `Result`.
template <class Result, class Reply>
auto& ResultOf(Reply& reply) {
  return std::get<Result>(std::get<kv::CommandResult>(reply));
}

// Submits requests to the dispatcher in batches. Used only on the thread of one event loop.
class Batcher {
 public:
  explicit Batcher(Dispatcher* dispatcher) : dispatcher_(*dispatcher) {}

  // Buffers the request until Flush().
  void Submit(Dispatcher::ClientRequest&& request) { batch_.push_back(std::move(request)); }
  void Flush();

 private:
  Dispatcher& dispatcher_;
  std::vector<Dispatcher::ClientRequest> batch_;
};

class UnaryCall;
// A function with a CallPtr& parameter takes the call and leaves the pointer null, unless it returns an error.
using CallPtr = std::unique_ptr<UnaryCall>;
// Ends a call that has returned to its port.
using Responder = std::function<void(UnaryCall&)>;

class UnaryCall final : public rpc::Call {
 public:
  UnaryCall(const ServiceContext* context, Batcher* port_batcher, Api method_api, Method label)
      : node(*context), batcher(port_batcher), api(method_api), metric(label) {}

  // These end the call, and record its metrics. Succeed() refuses a report whose response finds no memory.
  void Succeed(const google::protobuf::MessageLite& response,
               std::unique_ptr<rpc::MessageTail> rest = nullptr);
  void End(rpc::Status result);
  // The native API reports `error` as an invalid request.
  void Fail(const absl::Status& error);
  // Ends the call and returns true if `reply` is an error.
  bool FailIfError();

  // Returns the deadline for the replica. The native API has a default, and etcd's is capped by the request timeout.
  Instant ReplyDeadline() const;

  // Makes the call count in the activity table, and moves `peer` to its trace.
  RequestTrace& StartTrace() {
    return trace.emplace(&node, std::move(peer), began, received_bytes);
  }

  void Complete() override;
  bool is_slow() const override { return is_slow_method || hold.bytes() >= kLargeResponseBytes; }
  bool blocks_others() const override {
    return built.blocks_others() ||
           (!is_slow_method && (is_read_ || hold.bytes() > rpc::kSmallResponseBytes) &&
            hold.is_contended());
  }
  bool is_over_budget() const override {
    return hold.bytes() > 0 && node.dispatcher->lacks_response_memory();
  }
  // The native API detects a repeated write by its session.
  bool is_repeatable() const override { return api == Api::kNative || is_read_ || is_report; }

  const ServiceContext& node;
  Batcher* const batcher;  // null on the peer port
  const Api api;
  Method metric;  // the `method` label of the request metrics
  bool is_slow_method = false;
  bool is_report = false;  // see methods::Cost::Building()
  std::uint32_t received_bytes = 0;
  Responder responder;
  std::optional<ReplyResult> reply;
  MemoryHold hold;  // until the client has read the response
  std::optional<RequestTrace> trace;

 private:
  bool is_read_ = false;
};

// Returns the call to its port. Thread-safe.
void ReturnCall(CallPtr& call, Responder responder);
// Returns the call to its port with NoMemoryForCall(). Thread-safe.
void RefuseForMemory(CallPtr& call);
// Returns a callback that sets the call's `reply` and returns the call to its port. Call it exactly once.
ReplyCallback ReturnWithReply(CallPtr& call, Responder responder);
// Adds the call's credentials, flow control and cancellation to `request`, and submits it with the next batch.
void SubmitCall(CallPtr& call, Dispatcher::ClientRequest&& request, Responder responder);
// Ends the call with `respond`, which gets the replica's status. Fails the call if the replica has stopped, or
// if there is no memory for a copy of its status.
void RespondFromStatus(CallPtr& call, std::function<void(UnaryCall&, const Status&)> respond);

// Takes the call, or returns the error to fail it with. It must not block.
using UnaryHandler = std::function<absl::Status(CallPtr&)>;
using StreamHandler = decltype(rpc::Method::open);

// Binds a handler to a row of the table of methods. Only a row with a metric label takes a unary handler.
struct Rpc {
  Rpc(const methods::Row& method, UnaryHandler handle) : row(&method), handler(std::move(handle)) {}
  Rpc(const methods::Row& method, StreamHandler open_stream)
      : row(&method), open(std::move(open_stream)) {}

  const methods::Row* row;
  UnaryHandler handler;
  StreamHandler open;
};
using RpcTable = std::vector<Rpc>;

// Returns the methods of `tables`. `node` and `batcher` must outlive them.
rpc::Methods MethodsOf(const std::vector<RpcTable>& tables, const ServiceContext* node,
                       Batcher* batcher);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_UNARY_CALL_H_
