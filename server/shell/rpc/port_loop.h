// One event loop of a Port. Its thread reads and writes its connections with epoll, and calls their methods.
//
// Each iteration (a "turn") processes all available input, and sends each connection's output in one write. Batches thus
// grow with the load, and no request waits for a batch to fill. Without input, a loop sleeps until a timeout of one of
// its connections is due.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_LOOP_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_LOOP_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "net/shell/mutex.h"
#include "server/node/port/connection_timeouts.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/loop_load.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/san_verifier.h"

namespace lockstep::server::rpc {

// The public methods are thread-safe, except for Start() and Join(). Most are described in Port.
class PortLoop final : public CallReturn {
 public:
  struct Accepted {
    std::uint64_t id = 0;
    int descriptor = -1;
    bool is_plaintext = false;
  };

  // `port` must outlive the loop.
  PortLoop(PortOptions options, PortState* port);
  // REQUIRES: Join() has returned.
  ~PortLoop() override;

  void Start(std::string thread_name);
  void Serve(Accepted connection);
  // Takes a served call back, and sends its response.
  void Return(std::unique_ptr<Call> call) override;
  // The same, after Call::Complete().
  void ReturnCompleted(std::unique_ptr<Call> call);
  void Run(std::function<void()> task);

  LoopLoad load() const;
  std::size_t waiting_responses() const;
  Traffic traffic() const { return {received_bytes_, sent_bytes_}; }

  // These two do not block.
  std::future<void> Drain();
  void Stop(Duration grace);
  void Join() { thread_.join(); }

 private:
  struct Connection;

  // Wakes the loop's thread.
  void WakeLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Loop();
  // Handles the connections, tasks and calls that other threads have queued.
  void ProcessInbox();
  void WriteScheduled();
  // Writes to a connection whose turn has come, unless it must take turns with the anonymous ones.
  void WriteOrDefer(Connection& connection);
  // Serves `queue` round-robin: once, and then for as long as this turn has spent on other work, or for `slice_min`.
  void TakeTurns(std::deque<std::uint64_t>& queue, Duration slice_min,
                 absl::FunctionRef<void(std::uint64_t)> serve) const;
  void WriteBacklogged();
  // Returns the timeout for epoll_wait().
  int PrepareToWait();
  // Returns false if more work is queued. Otherwise the next producer wakes this thread.
  bool MaySleep(Instant now);
  void Open(const Accepted& accepted);
  // Returns null if the connection has been closed.
  Connection* Find(std::uint64_t id) const;
  // Calls `action` on the loop of any connection of the port, unless it is closed by then: now, if that is this loop.
  void WithConnection(std::uint64_t id, std::function<void(PortLoop&, Connection&)> action);
  void OnReady(std::uint64_t id, std::uint32_t events);
  void Read(Connection& connection);
  // Returns 0 if the connection must wait for a turn to upload.
  std::size_t ReadableBytes(Connection& connection);
  void UpdateLimits();
  void StartUploadTurns();
  // Calls DetectProtocol() if the client passes SAN verification. Nothing is read while that is pending.
  void Admit(Connection& connection);
  // Reports the client's first bytes to the policy. Returns false if that has closed the connection.
  bool Identify(Connection& connection, bool is_monitor);
  // Closes a connection of any loop for lack of memory.
  void Refuse(std::uint64_t id);
  // Chooses HTTP/2 or the HTTP/1.1 relay by the client's first bytes.
  void DetectProtocol(Connection& connection, std::string first);
  void Receive(Connection& connection, std::string_view bytes);
  void PumpRelay(Connection& connection);
  void ScheduleWrite(Connection& connection);
  // For a connection with more output than one write takes. Those take turns, so that they delay small requests little.
  void ScheduleBacklog(Connection& connection);
  void Write(Connection& connection);
  void SetEvents(int descriptor, std::uint64_t id, std::uint32_t* watched, std::uint32_t events);
  // Half-closes, and waits for the client to close. Closing a socket with unread input sends a reset, which discards
  // the last output.
  void Linger(Connection& connection);
  // Discards input. Returns false if the client has closed or has sent too much.
  bool SkipInput(Connection& connection);
  void Close(Connection& connection);
  // Whether the connection is in its TLS handshake, or has yet to present a certificate or token that the port
  // requires. Such connections share a budget of memory and time.
  bool IsAnonymous(const Connection& connection) const;
  // Updates the memory of anonymous connections, and closes connections beyond the budget, perhaps this one.
  void Account(Connection& connection);
  // Updates the charge of any other connection if it has changed much. A burst of calls must not wait for Tick().
  void AccountCalls(Connection& connection);
  void ServeAnonymous();
  // Checks the timeouts of all connections.
  void Tick();
  // Returns when the connection must be checked again, or nullopt if it has timed out.
  std::optional<Instant> CheckTimeouts(Connection& connection);
  // Closes the connections whose memory the data needs.
  void Shed();
  void StartDraining();
  // Whether the port can close without any client losing a response.
  bool Drained() const;
  // Whether the event loop can exit after Stop().
  bool Finished();

  PortOptions options_;
  PortState& port_;
  Dependencies dependencies_;  // the methods, limits and counters that the connections share
  int epoll_ = -1;
  int wake_ = -1;

  mutable net::Mutex mutex_;
  bool asleep_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::unique_ptr<Call>> returned_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Call>> completed_
      ABSL_GUARDED_BY(mutex_);  // by the port's slow thread
  std::vector<Accepted> accepted_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::function<void()>> tasks_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Instant stop_at_ ABSL_GUARDED_BY(mutex_);
  BusyMeter busy_ ABSL_GUARDED_BY(mutex_);

  std::atomic<std::size_t> connection_count_ = 0;  // including accepted_
  std::atomic<std::uint64_t> received_bytes_ = 0;
  std::atomic<std::uint64_t> sent_bytes_ = 0;

  // The loop's thread only.
  absl::flat_hash_map<std::uint64_t, std::unique_ptr<Connection>> connections_;
  std::vector<std::uint64_t> scheduled_;  // connections to write to in this turn
  std::vector<std::uint64_t> unread_;     // have buffered input that epoll does not report
  std::deque<std::uint64_t> backlogged_;
  std::deque<std::uint64_t> anonymous_turns_;
  bool has_waiting_uploads_ = false;  // on any loop
  SanVerifier san_verifier_;
  std::vector<std::uint64_t> verifying_;  // wait for san_verifier_
  std::string scratch_;
  std::vector<char> input_;
  Instant& now_ = dependencies_.now;  // when the turn began
  CheckSchedule checks_;
  bool had_input_ = false;  // in this turn; it may have started a timeout
  bool draining_ = false;
  std::shared_ptr<std::promise<void>> drained_;  // fulfilled when draining is complete
  Instant stop_by_ = Instant::Never();

  std::thread thread_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_LOOP_H_
