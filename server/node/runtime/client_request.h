// A request as the services pass it to the dispatcher, and its reply.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_CLIENT_REQUEST_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_CLIENT_REQUEST_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "core/admission/meter.h"
#include "core/request.h"
#include "server/node/base/cancel_token.h"
#include "server/node/runtime/request_trace.h"

namespace lockstep::server {

using ReplyResult = decltype(Reply::result);
// Receives a reply on the core thread, or on the caller's if the request is not admitted. It must leave slow work, such
// as encoding, to another thread. The reply counts against the response budget until the Hold is destroyed.
using ReplyCallback = std::function<void(ReplyResult&&, MemoryHold&&)>;

// A client's request. `done` is called exactly once.
struct ClientRequest {
  RequestBody body;
  Instant deadline;
  ReplyCallback done = nullptr;
  bool forwards = false;          // a follower forwards the command to the leader
  bool waits_for_leader = false;  // waits out an election instead of failing
  kv::Credentials credentials = {};
  // No client waits for the request. Background requests have their own queue limit, so they displace no others.
  bool is_background = false;
  std::uint64_t client = 1;  // ClientIdOf(); the node itself is one client
  // The sender has flow control, which holds back further requests while this one waits.
  bool is_paced = false;
  // On cancellation, a queued request is dropped, a read is stopped, and a write is no longer awaited if it was lost
  // on its way to the leader.
  CancelToken cancellation = {};
  // If not 0, the request fails once it has been stuck for this long, so that the client tries another member. It is
  // stuck while it is queued on a member without a leader, or while it may be waiting for other members or a disk.
  Duration stuck_timeout = {};
  bool is_buffered = true;         // see Request::is_buffered
  RequestRecord* trace = nullptr;  // gets the user and the phases; must live until `done` is called
  Instant arrived = {};            // if set, a request that completes soon after gets no phases
  bool continues_call = false;     // see Request::continues_call
  // Set on admission:
  std::size_t bytes = 0;
  Bytes encoded = {};             // see Request::encoded
  std::optional<Cost> cost = {};  // see Request::cost
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_CLIENT_REQUEST_H_
