// Helpers for the unary handlers of etcd's API: parse the request, submit it to the replica, and encode the response.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
#define LOCKSTEP_SERVER_NODE_ETCD_CALL_H_

#include <string>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/etcd/errors.h"
#include "server/node/runtime/unary_call.h"
#include "storage/status.h"

namespace lockstep::server::etcd {

namespace pb = etcdserverpb;

// Sets the cluster ID, member ID, Raft term and store revision.
void FillHeader(const ServiceContext& node, Revision revision, pb::ResponseHeader* header);
// Returns the store revision in `reply`, or 0 if it has none.
Revision RevisionOf(const ReplyResult& reply);

// Like ParseFromString(), but accepts transactions that are nested deeper than protobuf's default limit.
bool ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request);
// Returns etcd's error if a request of `bytes` exceeds the size limit.
absl::Status CheckSize(std::size_t bytes, const ServiceContext& node);

// Returns a handler that checks the request's size, parses it, and calls `handle` with it and `arguments`.
template <class Request, class... Arguments>
UnaryHandler Unary(absl::Status (*handle)(CallPtr&, Request, Arguments...),
                   Arguments... arguments) {
  return [=](CallPtr& call) {
    const std::string bytes = std::exchange(call->request, {});
    LOCKSTEP_RETURN_IF_ERROR(CheckSize(bytes.size(), call->node));
    std::remove_cvref_t<Request> request;
    return ParseRequest(bytes, &request) ? handle(call, std::move(request), arguments...)
                                         : MalformedRequest();
  };
}

// Submits `body` for the call. A follower forwards it to the leader. Returns OK, for the handler to return.
absl::Status Submit(CallPtr& call, RequestBody&& body, Responder responder);

// Returns a responder that fails the call if its reply is an error. Otherwise `encode(call, &response)` fills all but
// the header. It may move large fields from the reply into an rpc::MessageTail, and return that.
template <class Response, class Encoder>
auto RespondWith(Encoder encode) {
  return [encode = std::move(encode)](UnaryCall& call) {
    if (call.FailIfRefused()) {
      return;
    }
    Response response;
    FillHeader(call.node, RevisionOf(*call.reply), response.mutable_header());
    if constexpr (std::is_void_v<std::invoke_result_t<Encoder, UnaryCall&, Response*>>) {
      encode(call, &response);
      call.Succeed(response);
    } else {
      call.Succeed(response, encode(call, &response));
    }
  };
}

// As above, for a response that has only a header.
template <class Response>
auto RespondWith() {
  return RespondWith<Response>([](UnaryCall&, Response*) {});
}

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
