// What the calls of a node's services have in common.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_CALL_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_CALL_H_

#include <google/protobuf/message_lite.h>

#include <memory>
#include <optional>
#include <utility>

#include "net/error.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/request_metrics.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// A deadline that a client sets is the request's; a request without one waits for this.
inline constexpr Duration kDefaultTimeout = Seconds(60);

// When the reply must be there.
Instant DeadlineOf(const rpc::Call& call);

// Why a request was not served; nullopt if it was.
std::optional<net::Error> ErrorOf(const ServiceContext& node, const ReplyResult& reply);

// As the client is told.
rpc::Status StatusOf(const net::Error& error);

// For a write that was answered with the saved result of another method.
net::Error SequenceReusedError();

// A callback that owns `call` until it returns it with its `reply` and `hold`. It must be called exactly once.
template <class Kind>
ReplyCallback ReturnWithReply(std::unique_ptr<Kind> call) {
  return [waiting = call.release()](ReplyResult reply, ResponseBudget::Hold hold) {
    std::unique_ptr<Kind> served(waiting);
    served->reply = std::move(reply);
    served->hold = std::move(hold);
    rpc::Call::Return(std::move(served));
  };
}

// Ends with one of Succeed() and Fail(), which count it.
class NodeCall : public rpc::Call {
 public:
  void Succeed(const google::protobuf::MessageLite& answer);
  void Fail(const net::Error& error);

  // Set by whoever serves it, first of all.
  const ServiceContext* node = nullptr;
  Method method = Method::kPut;

 private:
  void Count();
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_CALL_H_
