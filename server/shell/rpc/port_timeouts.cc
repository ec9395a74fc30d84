// Sends a port's keepalive pings, and closes the connections that time out.

#include <linux/sockios.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "server/shell/rpc/port.h"
#include "server/shell/rpc/port_connection.h"

namespace lockstep::server::rpc {
namespace {

// Longer than the 20 s that gRPC's clients allow for a connection attempt.
constexpr Duration kPrefaceTimeout = Seconds(30);
// Timeouts for a client that does not read.
constexpr Duration kWriteStallTimeout = Seconds(60);
constexpr Duration kTimeoutWithoutPings = Seconds(2 * 3600);
// The time that an HTTP/1.1 client has to close after its last response.
constexpr Duration kRelayCloseTimeout = Seconds(10);
// The time that a client has to close after Linger().
constexpr Duration kLingerTimeout = Seconds(2);

int UnacknowledgedBytes(int connection) {
  int bytes = 0;
  return ioctl(connection, SIOCOUTQ, &bytes) == 0 ? bytes : 0;
}

}  // namespace

void Port::Tick() {
  dependencies_.is_memory_overdrawn = options_.memory->IsOverdrawn();
  // A longer keepalive interval also extends the time for which a client may not read.
  const Duration stall_timeout = std::max(
      kWriteStallTimeout, options_.keepalive_interval == Duration() ? kTimeoutWithoutPings
                                                                    : options_.keepalive_interval);
  std::vector<std::uint64_t> expired;
  for (auto& [id, connection] : connections_) {
    if (connection->lingering_since != Instant::Never()) {
      if (now_ - connection->lingering_since > kLingerTimeout) {
        expired.push_back(id);
      }
      continue;
    }
    if (connection->relay != nullptr) {
      const bool has_ended = connection->relay->server_ended();
      if (!has_ended && !connection->relay->has_unsent_response()) {
        connection->last_received = now_;  // the HTTP/1.1 server has its own timeouts
      } else if (now_ - connection->last_received >
                 (has_ended ? kRelayCloseTimeout : stall_timeout)) {
        expired.push_back(id);
      }
      continue;
    }
    if (connection->http2 == nullptr) {
      if (now_ - connection->opened > kPrefaceTimeout) {
        expired.push_back(id);
      }
      continue;
    }
    const Duration pause = connection->http2->is_established() ? kTimeoutWithoutPings : Duration();
    const Duration timeout =
        std::max(options_.keepalive_timeout, options_.allows_pauses ? pause : Duration());
    // A paused client has as long as it would have to respond to a ping.
    if (!connection->unsent.empty() &&
        now_ - connection->last_sent >
            std::max(stall_timeout, options_.keepalive_interval + timeout)) {
      expired.push_back(id);  // even if it still sends requests
      continue;
    }
    connection->http2->Tick(now_);
    if (!connection->is_accounted) {
      if (connection->unsent.empty()) {
        connection->unsent.shrink_to_fit();
      }
      connection->memory.Resize(connection->CountBytes() + connection->http2->lasting_bytes());
    }
    if (connection->awaits_upload) {
      connection->last_received = now_;  // the response to a ping would not be read
    }
    if (connection->ping_sent > connection->last_received) {
      // On a slow link the ping waits behind responses. Its time starts once the send queue no longer shrinks.
      const int queued = UnacknowledgedBytes(connection->socket.descriptor());
      if (queued < std::exchange(connection->queued_bytes, queued)) {
        connection->ping_sent = now_;
      }
      // Synchronous clients of gRPC's C core, such as Python's, rarely read between calls.
      const Duration grace = connection->http2->idle() ? pause : Duration();
      if (now_ - connection->ping_sent > std::max(timeout, grace)) {
        expired.push_back(id);
        continue;
      }
    } else if (options_.keepalive_interval != Duration() &&
               now_ - connection->last_received > options_.keepalive_interval) {
      connection->ping_sent = now_;
      connection->queued_bytes = UnacknowledgedBytes(connection->socket.descriptor());
      connection->http2->Ping();
    }
    ScheduleWrite(*connection);
  }
  for (const std::uint64_t id : expired) {
    Close(*connections_.at(id));
  }
  CloseExcessConnections();
}

}  // namespace lockstep::server::rpc
