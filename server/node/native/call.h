// Deadlines, errors and the base class for calls of the native API (lockstep.v1).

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

// The timeout of a call whose client has set no deadline.
inline constexpr Duration kDefaultTimeout = Seconds(60);

// Returns the client's deadline, or else the default.
Instant DeadlineOf(const rpc::Call& call);

// Returns the error in `reply`, or nullopt on success.
std::optional<net::Error> ErrorOf(const ServiceContext& node, const ReplyResult& reply);

// Converts an error to the status that the client receives.
rpc::Status StatusOf(const net::Error& error);

// Returns the error for a write whose sequence number has the saved result of another method.
net::Error SequenceReusedError();

// Returns a callback that owns `call`, sets its `reply` and `hold`, and returns it to its port. Call it exactly once.
template <class Kind>
ReplyCallback ReturnWithReply(std::unique_ptr<Kind> call) {
  return [waiting = call.release()](ReplyResult reply, ResponseBudget::Hold hold) {
    std::unique_ptr<Kind> served(waiting);
    served->reply = std::move(reply);
    served->hold = std::move(hold);
    rpc::Call::Return(std::move(served));
  };
}

// A unary call of the native API. It ends with Succeed() or Fail(), which record its metrics.
class NodeCall : public rpc::Call {
 public:
  void Succeed(const google::protobuf::MessageLite& response);
  void Fail(const net::Error& error);

  // The method's handler sets these first.
  const ServiceContext* node = nullptr;
  Method method = Method::kPut;

 private:
  void Count();
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_CALL_H_
