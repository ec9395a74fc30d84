// Helpers for the handlers of etcd's API: parse the request, submit it to the replica, and encode the response.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
#define LOCKSTEP_SERVER_NODE_ETCD_CALL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "core/base/message_scratch.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/etcd/errors.h"
#include "server/node/rpc/call.h"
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
// The request is in an arena, so a `handle` that takes it by value copies it.
template <class Request, class... Arguments>
UnaryHandler Unary(absl::Status (*handle)(CallPtr&, Request, Arguments...),
                   Arguments... arguments) {
  return [=](CallPtr& call) {
    const std::string bytes = std::exchange(call->request, {});
    LOCKSTEP_RETURN_IF_ERROR(CheckSize(bytes.size(), call->node));
    MessageScratch<std::remove_cvref_t<Request>> request;
    return ParseRequest(bytes, &*request) ? handle(call, std::move(*request), arguments...)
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
    if (call.FailIfError()) {
      return;
    }
    MessageScratch<Response> message;
    Response& response = *message;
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

// Helpers for streaming calls. Replies arrive on the replica's thread and are sent on the port's network thread.
// A stream may close in between, so callbacks look it up by ID.

// Whether other clients need the memory of a stream's unread events. `is_large`: see WatchResponse::is_large.
bool UnreadEventsBlockOthers(const ServiceContext& node, bool is_large);

// Queues a function for the port's thread. Functions run in order.
using RunOnPort = std::function<void(std::function<void()>)>;

// The open streams of one type, by ID. Used only on the port's thread.
template <class Stream>
class OpenStreams {
 public:
  void Add(std::uint64_t id, Stream* stream) { open_.emplace(id, stream); }
  // Assigns a new ID, and returns it. Do not mix this with IDs from elsewhere.
  std::uint64_t Add(Stream* stream) {
    Add(++last_id_, stream);
    return last_id_;
  }
  void Remove(std::uint64_t id) { open_.erase(id); }
  // Returns null if the stream has closed.
  Stream* Find(std::uint64_t id) const {
    const auto found = open_.find(id);
    return found == open_.end() ? nullptr : found->second;
  }
  // `visit` may close the stream that it is given.
  template <class Visit>
  void ForEach(Visit visit) const {
    for (const auto& [id, stream] : std::map(open_)) {
      visit(*stream);
    }
  }

 private:
  std::map<std::uint64_t, Stream*> open_;
  std::uint64_t last_id_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_CALL_H_
