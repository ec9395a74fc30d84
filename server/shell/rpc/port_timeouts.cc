// Sends a port's keepalive pings, and closes the connections that time out.

#include <linux/sockios.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "server/shell/rpc/port_connection.h"
#include "server/shell/rpc/port_loop.h"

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

std::optional<Instant> UnlessPassed(Instant deadline, Instant now) {
  return now > deadline ? std::nullopt : std::optional(deadline);
}

}  // namespace

void PortLoop::Tick() {
  dependencies_.is_memory_overdrawn = options_.memory->IsOverdrawn();
  // Nothing wakes a loop when the data grows.
  Instant next = MayHaveToCloseConnections(*options_.memory) ? now_ : Instant::Never();
  std::vector<std::uint64_t> expired;
  for (auto& [id, connection] : connections_) {
    if (const std::optional<Instant> due = CheckTimeouts(*connection)) {
      next = std::min(next, *due);
    } else {
      expired.push_back(id);
    }
  }
  for (const std::uint64_t id : expired) {
    Close(*connections_.at(id));
  }
  CloseExcessConnections();
  last_tick_ = now_;
  next_tick_ = std::max(next, now_ + tick_);
}

// A longer keepalive interval also extends the time for which a client may not read.
Duration PortLoop::stall_timeout() const {
  return std::max(kWriteStallTimeout, options_.keepalive_interval == Duration()
                                          ? kTimeoutWithoutPings
                                          : options_.keepalive_interval);
}

std::optional<Instant> PortLoop::CheckTimeouts(Connection& connection) {
  if (connection.lingering_since != Instant::Never()) {
    return UnlessPassed(connection.lingering_since + kLingerTimeout, now_);
  }
  if (connection.http2 != nullptr) {
    return CheckHttp2Timeouts(connection);
  }
  if (connection.relay == nullptr) {
    return UnlessPassed(connection.opened + kPrefaceTimeout, now_);
  }
  if (connection.relay->server_ended()) {
    return UnlessPassed(connection.last_received + kRelayCloseTimeout, now_);
  }
  return connection.relay->has_unsent_response()
             ? UnlessPassed(connection.last_received + stall_timeout(), now_)
             : Instant::Never();  // the HTTP/1.1 server has its own timeouts
}

std::optional<Instant> PortLoop::CheckHttp2Timeouts(Connection& connection) {
  Http2Connection& http2 = *connection.http2;
  const Duration pause = http2.is_established() ? kTimeoutWithoutPings : Duration();
  const Duration timeout =
      std::max(options_.keepalive_timeout, options_.allows_pauses ? pause : Duration());
  // A paused client has as long as it would have to respond to a ping.
  if (!connection.unsent.empty() &&
      now_ - connection.last_sent >
          std::max(stall_timeout(), options_.keepalive_interval + timeout)) {
    return std::nullopt;  // even if it still sends requests
  }
  Instant next = http2.Tick(now_);
  if (!connection.is_accounted) {
    if (connection.unsent.empty()) {
      connection.unsent.shrink_to_fit();
    }
    connection.memory.Resize(connection.CountBytes() + http2.lasting_bytes());
  }
  if (connection.awaits_upload) {
    connection.last_received = now_;  // the response to a ping would not be read
  }
  if (connection.ping_sent > connection.last_received) {
    // On a slow link the ping waits behind responses. Its time starts once the send queue no longer shrinks.
    const int queued = UnacknowledgedBytes(connection.socket.descriptor());
    if (queued < std::exchange(connection.queued_bytes, queued)) {
      connection.ping_sent = now_;
    }
    // Synchronous clients of gRPC's C core, such as Python's, rarely read between calls.
    const Instant end = connection.ping_sent + std::max(timeout, http2.idle() ? pause : Duration());
    if (now_ > end) {
      return std::nullopt;
    }
    next = std::min(next, queued > 0 ? now_ : end);
  } else if (options_.keepalive_interval != Duration()) {
    const Instant due = connection.last_received + options_.keepalive_interval;
    if (now_ > due) {
      connection.ping_sent = now_;
      connection.queued_bytes = UnacknowledgedBytes(connection.socket.descriptor());
      http2.Ping();
    }
    next = std::min(next, due);
  }
  ScheduleWrite(connection);
  return connection.unsent.empty() && !connection.awaits_upload ? next : now_;
}

}  // namespace lockstep::server::rpc
