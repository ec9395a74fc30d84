// Decides which connections a port admits, reads, pauses and closes. A transport reports facts and the time, and does
// what it is told: lockstepd's sockets (server/shell/rpc/) and the simulator's (sim/machine/rpc_port.h) run the same rules.
//
// This class has the rules that compare connections. Those for one connection are in call_policy.h and
// connection_timeouts.h, and those of HTTP/1.1 in http_policy.h.
//
// A connection is anonymous during its TLS handshake and, while the port requires credentials, until it has presented
// a verified certificate, a valid token or a valid password.

#ifndef LOCKSTEP_SERVER_NODE_PORT_CONNECTION_POLICY_H_
#define LOCKSTEP_SERVER_NODE_PORT_CONNECTION_POLICY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/admission/fair_queue.h"
#include "core/admission/ledger.h"
#include "core/types.h"
#include "server/node/port/port_limits.h"

namespace lockstep::server::rpc {

// Not thread-safe: the loops of a port share one under a lock.
class ConnectionPolicy {
 public:
  using Id = std::uint64_t;  // newer connections have higher ones

  // `memory` and `usage` must outlive it.
  ConnectionPolicy(const PortLimits& limits, MemoryLedger* memory, const PortUsage* usage);

  // ---- Admission
  //
  // A connection that finds no memory may be a monitor's. So it gets a place in a small reserve, but keeps that only if
  // its first request is for metrics or health. A full reserve displaces its oldest connection.

  struct Admission {
    MemoryHold memory;         // the transport resizes it as the connection's buffers change
    bool is_greedy = false;    // its host has over half of all connections
    bool is_reserved = false;  // it can only be a monitor's, so TLS should choose HTTP/1.1
    std::optional<Id> displaced = {};  // must be closed
  };
  // Close() must follow.
  Admission Open(Id id, const std::string& host);
  // Called at the connection's first bytes, before any response. Returns a connection that must be closed, perhaps `id`.
  std::optional<Id> Identify(Id id, bool is_monitor);
  void Close(Id id);

  // Sets the memory of an anonymous connection. Returns those that must be closed because all together have too much.
  // Each is from the host that then holds the most: its large connections first, then its oldest.
  std::vector<Id> SetAnonymousBytes(Id id, std::size_t bytes);
  void EndAnonymity(Id id);

  // Called after each check of the timeouts, which recur at `interval`. Returns whether connections must be closed
  // because the data has grown into their memory. If so, close NextToShed() until there is none.
  bool BeginShedding(Instant now, Duration interval);
  std::optional<Id> NextToShed();

  // ---- Requests
  //
  // HTTP/2 flow control cannot limit the total of all uploads, because each connection starts with an open window.
  // Beyond a budget they are therefore read in turns, and TCP holds the others back.

  // Charges the port's requests to the ledger, and adapts `limits` to the memory that is left. Called before and after
  // each batch of input.
  void UpdateLimits(PortLimits* limits);

  // Returns how much of a connection may be read now. `upload_bytes` is CallPolicy::upload_bytes(), or 0 for an
  // anonymous connection. After 0, the connection is paused until StartTurns() returns it.
  std::size_t ReadableBytes(Id id, std::size_t upload_bytes);
  // A turn ends once its bytes were read, or no upload is incomplete.
  void OnRead(Id id, std::size_t bytes, bool has_upload);
  // Returns the paused connections that may be read again.
  std::vector<Id> StartTurns(Instant now);
  // While it is true, StartTurns() must be called every few milliseconds.
  bool has_paused() const { return !paused_.empty(); }

  static constexpr std::size_t kReadBytesMax = 64 << 10;

 private:
  enum class Kind : std::uint8_t { kUnidentified, kMonitor, kClient };
  struct Connection {
    std::string host;
    Kind kind = Kind::kUnidentified;
    bool is_reserved = false;  // it is in the reserve, or was displaced from it
    bool is_paused = false;
  };
  struct Turn {
    Id connection = 0;
    std::size_t bytes = 0;
    std::size_t bytes_read = 0;
    std::size_t bytes_read_at_renewal = 0;
    Instant expires = {};
  };

  bool HasMemoryFor(bool is_greedy) const;
  std::set<Id>& ReserveFor(Kind kind) {
    return kind == Kind::kMonitor ? reserved_monitors_ : reserved_unidentified_;
  }
  // Returns the connection that it displaces.
  std::optional<Id> Reserve(Id id);
  bool MustShed() const;
  std::vector<Id> PickAnonymous(std::size_t bytes_to_free) const;

  const PortLimits limits_;
  MemoryLedger& memory_;
  const PortUsage& usage_;

  std::map<Id, Connection> connections_;
  std::map<std::string, std::size_t> connections_by_host_;  // no entry is 0
  std::map<Id, std::size_t> anonymous_;                     // their bytes
  std::size_t anonymous_bytes_ = 0;
  // Apart, so that a flood of new connections displaces no monitor.
  std::set<Id> reserved_unidentified_;
  std::set<Id> reserved_monitors_;
  const std::size_t reserved_max_;  // of each
  Instant next_shedding_;
  std::size_t kept_ = 0;  // by the latest shedding

  MemoryHold request_memory_;
  std::size_t upload_budget_;
  FairQueue<Id, Turn> paused_;
  std::map<Id, Turn> turns_;
};

// Whether a connection that begins with these bytes asks for metrics or health over HTTP/1.1.
bool IsMonitorRequest(std::string_view first_bytes);

// Whether growing data could make a port shed connections, which nothing else would wake it for. Thread-safe.
bool MayHaveToShed(const MemoryLedger& memory);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_PORT_CONNECTION_POLICY_H_
