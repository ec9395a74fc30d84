// Makes writes exactly-once: each has a sequence number in the client's session, the same in all its
// attempts. The first write opens the session.
//
// Thread-safe.

#ifndef LOCKSTEP_NET_CLIENT_SESSION_WRITER_H_
#define LOCKSTEP_NET_CLIENT_SESSION_WRITER_H_

#include <google/protobuf/message_lite.h>

#include <memory>
#include <optional>
#include <string>

#include "net/client.h"
#include "net/client/caller.h"
#include "net/client/session.h"
#include "net/error.h"
#include "net/proto/kv.pb.h"

namespace lockstep::net {

class SessionWriter {
 public:
  explicit SessionWriter(Caller* caller) : caller_(*caller) {}

  // REQUIRES: method.idempotency is kDeduplicated.
  template <class Response, class Request>
  Outcome<Response> Write(Caller::Call& call, const Method& method, Request request) {
    Response response;
    v1::Session* const stamp = request.mutable_session();
    if (const std::optional<Error> error = Write(call, method, request, stamp, &response)) {
      return *error;
    }
    return response;
  }

  // Executes a serialized transaction of etcd's API. An error that certainly had no effect and has the cause
  // kUnimplemented means that the server has no sessions for it.
  Outcome<v1::ExecuteResponse> Execute(Caller::Call& call, std::string txn);

  // A session that cannot be closed within kCloseSessionTimeout expires later.
  // REQUIRES: no call is in flight, and none will be.
  void CloseSession();

 private:
  class Ticket;  // a write's sequence number in a session

  std::optional<Error> Write(Caller::Call& call, const Method& method,
                             const google::protobuf::MessageLite& request, v1::Session* stamp,
                             google::protobuf::MessageLite* response);
  // The first call that finds no session, or one that may soon expire, opens one while the others wait.
  Outcome<std::shared_ptr<ClientSession>> FindSession(Caller::Call& call);

  Caller& caller_;
  // The monitor also guards the content of all sessions. clang 14 rejects ABSL_PT_GUARDED_BY on a shared_ptr.
  std::shared_ptr<ClientSession> session_ ABSL_GUARDED_BY(caller_.monitor());
  // When session_ was opened, or its last successful write began.
  Instant refreshed_ ABSL_GUARDED_BY(caller_.monitor());
  bool is_opening_ ABSL_GUARDED_BY(caller_.monitor()) = false;
  // Whether the last member that responded supports Execute.
  bool has_execute_ ABSL_GUARDED_BY(caller_.monitor()) = false;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_SESSION_WRITER_H_
