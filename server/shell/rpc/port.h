// A gRPC server for the connections of one port. It has one or more event loops (port_loop.h), each with a thread. A
// new connection goes to the least loaded loop, and stays there. All limits apply to the port as a whole.
//
// Connections whose first bytes are not HTTP/2's are relayed to an HTTP/1.1 server.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "server/node/rpc/call.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/port_memory.h"
#include "server/shell/rpc/socket.h"

namespace lockstep::server::rpc {

// The methods and functions are called on the thread of the loop that has these options.
struct PortOptions : ConnectionOptions {
  const char* name = "port";                 // names the threads; at most 10 characters
  MemoryLedger* memory = UnlimitedMemory();  // must outlive the port's threads
  // Called when a connection is closed because the ledger has no memory for it.
  std::function<void()> on_refused = [] {};
  // Called after each turn in which methods were called, so that they can batch their work.
  std::function<void()> after_turn = [] {};
  // Returns when `after_turn` must be called even if nothing happens. An idle loop has no turns.
  std::function<Instant()> next_deadline = [] { return Instant::Never(); };
  // Decides whether to admit a connection from a host that has over half of all connections.
  std::function<bool(int connection)> admits_greedy = [](int) { return true; };
  // Takes ownership of an HTTP/1.1 connection. If null, such connections are closed.
  std::function<void(int connection, const std::string& peer, bool is_encrypted, bool is_monitor)>
      serve_http = nullptr;
  // Starts TLS on a new connection; null means plaintext.
  std::function<Socket::Tls(int descriptor)> start_tls = nullptr;
  // A client's certificate must name the address that it connects from.
  bool verifies_client_san = false;
  // Reports a failed TLS handshake.
  std::function<void(const std::string& peer, const std::string& why)> on_tls_error =
      [](const std::string&, const std::string&) {};
};

// Total bytes, without TLS overhead.
struct Traffic {
  std::uint64_t received_bytes = 0;
  std::uint64_t sent_bytes = 0;
};

struct PortState;

// Thread-safe, except for Stop().
class Port {
 public:
  // Starts a single loop.
  explicit Port(PortOptions options);
  // Starts a loop for each element. REQUIRES: there is at least one, and they differ only in methods and functions.
  explicit Port(std::vector<PortOptions> loops);
  // Calls Stop() without a grace period.
  ~Port();

  // Takes ownership of a non-blocking socket and serves it. `is_plaintext` overrides PortOptions::start_tls.
  void Serve(int connection, bool is_plaintext = false);

  // Runs `task` on the thread of a loop, in FIFO order.
  void Run(std::function<void()> task, std::size_t loop = 0);

  // Returns the number of calls that were returned but not yet completed.
  std::size_t waiting_responses() const;
  // Counts only HTTP/2 connections.
  Traffic traffic() const;

  // Sends GOAWAY, and waits up to `grace` until all clients have acknowledged it and have their responses. Still serves
  // their requests, but refuses new connections. Must not be called on a loop's thread.
  void Drain(Duration grace);

  // Drains, and joins the threads. REQUIRES: every call in flight is returned before the port is destroyed.
  void Stop(Duration grace);

 private:
  // Runs on slow_thread_, and completes the calls whose responses are slow to encode.
  void RunSlowCalls();

  std::unique_ptr<PortState> state_;
  std::thread slow_thread_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_H_
