// Decides when a port pings a silent connection, and when it closes one.

#ifndef LOCKSTEP_SERVER_NODE_PORT_CONNECTION_TIMEOUTS_H_
#define LOCKSTEP_SERVER_NODE_PORT_CONNECTION_TIMEOUTS_H_

#include <cstddef>
#include <cstdint>

#include "absl/functional/function_ref.h"
#include "core/admission/ledger.h"
#include "core/types.h"
#include "server/node/port/port_limits.h"

namespace lockstep::server::rpc {

struct ConnectionFacts {
  enum class Phase : std::uint8_t {
    kUnidentified,  // its protocol is not known yet
    kHttp2,
    kHttp1,
    kHttp1Ended,  // the server for HTTP/1.1 has closed its end
    kLingering,   // the port has half-closed it
  };
  Phase phase = Phase::kUnidentified;
  bool is_socket_full = false;
  bool is_established = false;  // the client has made a call, and is not anonymous
  bool has_calls = false;
  bool is_paused = false;  // it waits for a turn to upload
};

// Belongs to one connection.
class ConnectionTimer {
 public:
  explicit ConnectionTimer(Instant now) : opened_(now), last_received_(now) {}

  // Called for any proof that the client is alive.
  void OnReceived(Instant now) { last_received_ = now; }
  void OnSent(Instant now) { last_sent_ = now; }
  void OnLinger(Instant now) { lingering_since_ = now; }
  Instant last_sent() const { return last_sent_; }
  bool is_lingering() const { return lingering_since_ != Instant::Never(); }

  struct Verdict {
    bool closes = false;
    bool pings = false;
    Instant next_check = Instant::Never();  // unless there is input before
  };
  // `queued_bytes` returns the output that the client's host has not acknowledged.
  Verdict Check(const PortLimits& limits, const ConnectionFacts& facts,
                absl::FunctionRef<std::size_t()> queued_bytes, Instant now);

 private:
  Verdict CheckHttp2(const PortLimits& limits, const ConnectionFacts& facts,
                     absl::FunctionRef<std::size_t()> queued_bytes, Instant now);

  Instant opened_;
  Instant last_received_;
  Instant last_sent_;
  Instant ping_sent_;  // a ping is outstanding if this is after last_received_
  Instant lingering_since_ = Instant::Never();
  std::size_t queued_bytes_ = 0;  // at the last check with a ping outstanding
};

// Decides when an event loop checks the timeouts of its connections and calls. An idle loop sleeps.
class CheckSchedule {
 public:
  // `memory` must outlive it.
  CheckSchedule(const PortLimits& limits, const MemoryLedger* memory);

  // The resolution of timeouts.
  Duration interval() const { return interval_; }

  // Input may have started a timeout.
  void OnInput(Instant now);
  void OnNoConnections() { next_ = Instant::Never(); }
  // `next` is the earliest time that a connection or a call has asked for.
  void OnChecked(Instant now, Instant next);
  bool IsDue(const PortLimits& limits, Instant now) const;
  // Returns when the loop must next call IsDue() and ConnectionPolicy::StartTurns().
  Instant WakeTime(bool has_paused_connections, Instant now) const;

  static constexpr Duration kPollInterval = Milliseconds(20);

 private:
  const MemoryLedger& memory_;
  const Duration interval_;
  Instant last_;
  Instant next_ = Instant::Never();
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_PORT_CONNECTION_TIMEOUTS_H_
