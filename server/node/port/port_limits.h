// The limits of a port, and the use that is compared with them.

#ifndef LOCKSTEP_SERVER_NODE_PORT_PORT_LIMITS_H_
#define LOCKSTEP_SERVER_NODE_PORT_PORT_LIMITS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "core/admission/budget.h"
#include "core/types.h"

namespace lockstep::server::rpc {

// How long a client may leave a response unread, or a request incomplete, while the member needs the memory.
struct ReadTimeouts {
  Duration blocking_response = Seconds(3);
  Duration blocking_stream = Seconds(10);  // also for the response to a write
  Duration over_budget = Seconds(60);
  Duration overdrawn = Seconds(1);  // even for a client that reads
};

// Unary calls that a port serves at the same time, and the bytes of their requests. The busy connections get equal
// shares, each at most half and at least one call. Further requests wait, and flow control holds their client back.
struct ServedLimits {
  std::size_t calls = 20'000;
  std::size_t bytes = 256 << 20;
};

// Each event loop of a port has a copy.
struct PortLimits {
  // Sets the limits of a client port that follow from memory-bytes-max.
  void SetBudget(const Budget& budget) {
    upload_budget_bytes = buffer_budget_bytes = budget.uploads;
    anonymous_bytes_max = budget.anonymous_clients;
  }

  // The maximum size of a request message.
  std::size_t message_bytes_max = 4 << 20;
  // Once the requests that are being received or served exceed this, large ones are read in turn.
  std::size_t upload_budget_bytes = SIZE_MAX;
  // Incomplete requests and the unread responses of finished calls time out only while they total this much.
  std::size_t buffer_budget_bytes = 0;
  // The memory that all anonymous connections share.
  std::size_t anonymous_bytes_max = 32 << 20;
  // Limits the open calls of all connections. Each connection is always allowed a few.
  std::size_t streams_max = 100'000;
  ServedLimits served = {};

  ReadTimeouts read_timeouts = {};
  // A client is pinged after being idle for the interval (0: never), and must respond within the timeout.
  Duration keepalive_interval = Seconds(10);
  Duration keepalive_timeout = Seconds(5);
  // An established client may pause for this long between calls. With `allows_pauses`, also during them.
  Duration pause_timeout = Seconds(2 * 3600);
  bool allows_pauses = false;
  // For a connection's first bytes. Longer than the 20 s that gRPC's clients allow for a connection attempt.
  Duration preface_timeout = Seconds(30);

  // ---- ConnectionPolicy::UpdateLimits() adapts these to the memory that is left.

  // Limits the total size of requests being received. One request is always allowed.
  std::size_t receiving_bytes_max = 256 << 20;
  // Beyond this much of PortUsage::serving_bytes, only tiny requests and large ones are accepted.
  std::size_t serving_bytes_max = SIZE_MAX;
  // Slow readers must then return their memory, as paused ones must.
  bool is_memory_overdrawn = false;
  // Connections and their open calls are a cause of that, so a busy connection may open no further call.
  bool lacks_call_memory = false;
};

// What all connections of a port hold, on all its loops. A check and the charge that follows are not one atomic step, so
// each loop may exceed a limit by one piece of input.
struct PortUsage {
  std::size_t request_bytes() const { return receiving_bytes + serving_bytes; }

  std::atomic<std::size_t> receiving_bytes = 0;
  std::atomic<std::size_t> finished_bytes = 0;        // the unsent responses of finished calls
  std::atomic<std::size_t> busy_connections = 0;      // connections with calls being served
  std::atomic<std::size_t> serving_bytes = 0;         // the size of those calls' requests
  std::atomic<std::size_t> serving_upload_bytes = 0;  // of the large ones among them
  std::atomic<std::size_t> streams = 0;

  // Each credential check and page of an anonymous connection holds a copy, so use_count() limits them.
  const std::shared_ptr<void> anonymous_ticket = std::make_shared<char>();
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_PORT_PORT_LIMITS_H_
