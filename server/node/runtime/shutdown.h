// The steps of a graceful shutdown.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_SHUTDOWN_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_SHUTDOWN_H_

#include <algorithm>

#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// The first step, before the requests in flight are drained.
//
// Transfers leadership if this node leads, so that the others need not detect its absence first. Blocks for up to
// `timeout`.
void TransferLeadershipBeforeStop(const ServiceContext& node, EventLog& log, Duration timeout);

// Times a graceful shutdown: when a node that admits no more requests writes its last checkpoint, and when it stops.
//
// Requests in flight get half of the timeout. A checkpoint that is not durable at the timeout is left to the next
// start.
class Drain {
 public:
  Drain(Instant now, Duration timeout)
      : respond_until_(now + timeout / 2), stop_at_(now + timeout) {}

  // Returns true at most once. The caller must then request a checkpoint before it calls IsOver().
  bool TakeCheckpointRequest(Instant now, bool has_requests) {
    if (checkpoint_requested_ || (has_requests && now < respond_until_) || now >= stop_at_) {
      return false;
    }
    checkpoint_requested_ = true;
    respond_until_ = Instant::Never();
    return true;
  }

  // Whether to stop now. `writes_state` means that a write to state.db is in flight.
  bool IsOver(Instant now, bool has_requests, bool writes_state) {
    const bool finished = checkpoint_requested_ && !writes_state;
    is_complete_ = finished && !has_requests;
    return finished || now >= stop_at_;
  }

  // Whether all requests and the checkpoint finished in time.
  bool is_complete() const { return is_complete_; }
  // Returns the time by which the caller must poll again.
  Instant deadline() const { return std::min(respond_until_, stop_at_); }

 private:
  Instant respond_until_;
  Instant stop_at_;
  bool checkpoint_requested_ = false;
  bool is_complete_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_SHUTDOWN_H_
