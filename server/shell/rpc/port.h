// A gRPC server for the connections of one port. One thread reads and writes all of them, with epoll.
//
// Each iteration of the event loop (a "turn") processes all available input, and sends each connection's output in one
// write. Batches thus grow with the load, and no request waits for a batch to fill.
//
// Connections whose first bytes are not HTTP/2's are relayed to an HTTP/1.1 server.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "net/shell/mutex.h"
#include "server/node/rpc/call.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/port_memory.h"
#include "server/shell/rpc/san_verifier.h"
#include "server/shell/rpc/socket.h"
#include "server/shell/rpc/upload_queue.h"

namespace lockstep::server::rpc {

struct PortOptions : ConnectionOptions {
  const char* name = "port";                 // names the threads; at most 12 characters
  MemoryLedger* memory = UnlimitedMemory();  // must outlive the port's thread
  // Called when a connection is closed because the ledger has no memory for it.
  std::function<void()> on_refused = [] {};
  // Once requests that are being received or served exceed this, large ones are read in turn (upload_queue.h).
  std::size_t upload_budget_bytes = SIZE_MAX;
  // A client is pinged after being idle for the interval (0: never), and must respond within the timeout.
  Duration keepalive_interval = Seconds(10);
  Duration keepalive_timeout = Seconds(5);
  // Whether an established client (http2_connection.h) may pause beyond that timeout during calls, as it may between them.
  bool allows_pauses = false;
  // Called on the port's thread after each turn in which methods were called, so that they can batch their work.
  std::function<void()> after_turn = [] {};
  // Decides whether to admit a connection from a host that has over half of all connections. Called on the port's
  // thread.
  std::function<bool(int connection)> admits_greedy = [](int) { return true; };
  // Takes ownership of an HTTP/1.1 connection. If null, such connections are closed.
  std::function<void(int connection, const std::string& peer, bool is_encrypted)> serve_http =
      nullptr;
  // Starts TLS on a new connection; null means plaintext. Called on the port's thread.
  std::function<Socket::Tls(int descriptor)> start_tls = nullptr;
  // A client's certificate must name the address that it connects from.
  bool verifies_client_san = false;
  // Reports a failed TLS handshake. Called on the port's thread.
  std::function<void(const std::string& peer, const std::string& why)> on_tls_error =
      [](const std::string&, const std::string&) {};
};

// Total bytes, without TLS overhead.
struct Traffic {
  std::uint64_t received_bytes = 0;
  std::uint64_t sent_bytes = 0;
};

class Port final : public CallReturn {
 public:
  explicit Port(PortOptions options);
  // Calls Stop() without a grace period.
  ~Port() override;

  // Takes ownership of a non-blocking socket and serves it. `is_plaintext` overrides PortOptions::start_tls.
  // Thread-safe.
  void Serve(int connection, bool is_plaintext = false);

  // Takes a served call back, and sends its response. Thread-safe.
  void Return(std::unique_ptr<Call> call) override;

  // Runs `task` on the port's thread, in FIFO order. Thread-safe.
  void Run(std::function<void()> task);

  // Returns the number of calls that were returned but not yet completed. Thread-safe.
  std::size_t waiting_responses();
  // Counts only HTTP/2 connections. Thread-safe.
  Traffic traffic() const { return {received_bytes_, sent_bytes_}; }

  // Sends GOAWAY, and waits up to `grace` until all clients have acknowledged it and have their responses. Still serves
  // their requests, but refuses new connections. Must not be called on the port's thread.
  void Drain(Duration grace);

  // Drains, and joins the threads. REQUIRES: every call in flight is returned before the port is destroyed.
  void Stop(Duration grace);

 private:
  struct Connection;

  // Wakes the port's thread.
  void WakeLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Loop();
  // Handles the connections, tasks and calls that other threads have queued.
  void ProcessInbox();
  // Returns false if more work is queued. Otherwise the next producer wakes this thread.
  bool MaySleep();
  void Open(int descriptor, bool is_plaintext);
  void OnReady(std::uint64_t id, std::uint32_t events);
  void Read(Connection& connection);
  // Returns whether the connection must wait for a turn in uploads_, and queues it if necessary.
  bool AwaitsUploadTurn(Connection& connection);
  void StartUploadTurns();
  // Calls DetectProtocol() if the client passes SAN verification. Nothing is read while that is pending.
  void Admit(Connection& connection);
  // Chooses HTTP/2 or the HTTP/1.1 relay by the client's first bytes.
  void DetectProtocol(Connection& connection, std::string first);
  void Receive(Connection& connection, std::string_view bytes);
  void PumpRelay(Connection& connection);
  void ScheduleWrite(Connection& connection);
  void Write(Connection& connection);
  void SetEvents(int descriptor, std::uint64_t id, std::uint32_t* watched, std::uint32_t events);
  // Half-closes, and waits for the client to close. Closing a socket with unread input sends a reset, which discards
  // the last output.
  void Linger(Connection& connection);
  // Discards input. Returns false if the client has closed or has sent too much.
  bool SkipInput(Connection& connection);
  void Close(Connection& connection);
  // Whether the connection is in its TLS handshake, or has yet to present a certificate or token that the port
  // requires. Such connections share a budget of memory and time (anonymous.h).
  bool IsAnonymous(const Connection& connection) const;
  // Updates anonymous_memory_, and closes connections beyond the budget, perhaps this one.
  void Account(Connection& connection);
  // Serves anonymous connections round-robin, for about as long as this turn has spent on all other work.
  void ServeAnonymous();
  void Tick();
  // Closes the newest connections, if the data has grown into their memory.
  void CloseExcessConnections();
  void StartDraining();
  // Whether the port can close without any client losing a response.
  bool Drained() const;
  // Whether the event loop can exit after Stop().
  bool Finished();
  // Runs on slow_thread_, and completes the calls whose responses are slow to encode.
  void RunSlowCalls();

  PortOptions options_;
  Dependencies dependencies_;  // the methods, limits and counters that all connections share
  int epoll_ = -1;
  int wake_ = -1;

  net::Mutex mutex_;
  bool asleep_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::unique_ptr<Call>> returned_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Call>> completed_ ABSL_GUARDED_BY(mutex_);  // by slow_thread_
  std::vector<std::pair<int, bool>> accepted_ ABSL_GUARDED_BY(mutex_);  // the arguments of Serve()
  std::vector<std::function<void()>> tasks_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Instant stop_at_ ABSL_GUARDED_BY(mutex_);

  // Changed by the port's thread.
  std::atomic<std::uint64_t> received_bytes_ = 0;
  std::atomic<std::uint64_t> sent_bytes_ = 0;

  // The port's thread only.
  absl::flat_hash_map<std::uint64_t, std::unique_ptr<Connection>> connections_;
  absl::flat_hash_map<std::string, std::size_t> connections_by_host_;  // no entry is 0
  std::uint64_t last_id_ = 0;
  std::vector<std::uint64_t> scheduled_;  // connections to write to in this turn
  std::vector<std::uint64_t> unread_;     // have buffered input that epoll does not report
  std::deque<std::uint64_t> anonymous_turns_;
  AnonymousMemory anonymous_memory_;
  UploadQueue uploads_{options_.upload_budget_bytes};
  MemoryHold request_memory_{options_.memory->meter(MemoryAccount::kRequests)};
  SanVerifier san_verifier_;
  std::vector<std::uint64_t> verifying_;  // wait for san_verifier_
  std::string scratch_;
  std::vector<char> input_;
  Instant now_;
  const Duration tick_;
  Instant next_tick_;
  bool draining_ = false;
  std::shared_ptr<std::promise<void>> drained_;  // fulfilled when draining is complete
  Instant stop_by_ = Instant::Never();

  Mailbox<std::unique_ptr<Call>> slow_calls_;
  std::thread thread_;
  std::thread slow_thread_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_H_
