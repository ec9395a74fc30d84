// A port that clients speak gRPC to. One thread reads and writes all connections, on epoll.
//
// What came in on all of them since the last turn is taken in together, and each connection gets
// all that is ready for it with one write. So the more there is to do, the less each request costs,
// and nothing waits for company.
//
// Who speaks HTTP/1.1 instead is handed to a server for that. The first bytes tell.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/node/rpc/call.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/san_verifier.h"
#include "server/shell/rpc/socket.h"
#include "server/shell/rpc/upload_queue.h"

namespace lockstep::server::rpc {

struct PortOptions {
  const char* name = "port";  // of its threads, at most 12 characters
  Methods methods;
  // A request's message may have so many bytes.
  std::size_t message_bytes_max = 4 << 20;
  // All requests together that are being received. One always may be.
  std::size_t receiving_bytes_max = 256 << 20;
  // Once requests that are being received or served exceed this, large ones are read in turn (upload_queue.h).
  std::size_t upload_budget_bytes = SIZE_MAX;
  // Bytes of a request that a client may send before any were taken in.
  std::uint32_t stream_window = 1 << 20;
  // The same for all requests of a connection.
  std::int32_t connection_window = 64 << 20;
  ServedLimits served = {};
  AnonymousPolicy anonymous = {};
  // A client that is silent for so long is asked whether it is there, and has so long to answer. 0: it is
  // never asked.
  Duration silence = Seconds(10);
  Duration answer_time = Seconds(5);
  // Called on the port's thread after each turn in which methods were called: they may gather what
  // they hand on.
  std::function<void()> after_turn = [] {};
  // Whether a new connection is served although its host has more than half of all. Called on the
  // port's thread.
  std::function<bool(int connection)> admits_greedy = [](int) { return true; };
  // Takes over a connection whose client speaks HTTP/1.1. Null: there is no such server.
  std::function<void(int connection, const std::string& peer, bool is_encrypted)> serve_http =
      nullptr;
  // The same pages for clients that ask over HTTP/2.
  Pages pages = nullptr;
  // And the same API.
  HttpApi api = {};
  // Encrypts a new connection; null: clients speak in the clear. Called on the port's thread.
  std::function<Socket::Tls(int descriptor)> start_tls = nullptr;
  // A client's certificate must name the address that it connects from.
  bool verifies_client_san = false;
  // Told why a client's TLS handshake failed. Called on the port's thread.
  std::function<void(const std::string& peer, const std::string& why)> on_tls_error =
      [](const std::string&, const std::string&) {};
};

// Bytes that clients have sent and taken, ever, without what TLS adds.
struct Traffic {
  std::uint64_t received_bytes = 0;
  std::uint64_t sent_bytes = 0;
};

class Port final : public CallReturn {
 public:
  explicit Port(PortOptions options);
  // As Stop(0).
  ~Port() override;

  // Serves a connection, which does not block and is the port's from now on. `is_plaintext` overrides
  // PortOptions::start_tls. Any thread.
  void Serve(int connection, bool is_plaintext = false);

  // Any thread.
  void Return(std::unique_ptr<Call> call) override;

  // Calls `task` on the port's thread, in the order in which tasks came. Any thread.
  void Run(std::function<void()> task);

  // Calls that were returned and are not completed. Any thread.
  std::size_t waiting_responses();
  // Of those who speak gRPC. Any thread.
  Traffic traffic() const { return {received_bytes_, sent_bytes_}; }

  // Tells clients to go elsewhere, and returns once they have gone with the answers to all their
  // calls, or after `grace`. What they still ask until then is served, but nobody new is. Any thread
  // but the port's.
  void Drain(Duration grace);

  // Drains, and ends. REQUIRES: each call that is under way will be returned before the port is
  // destroyed.
  void Stop(Duration grace);

 private:
  struct Connection;

  // Ends the thread's sleep, so that it takes what was left. REQUIRES: mutex_ is held.
  void WakeLocked();
  void Loop();
  // Takes what other threads have left.
  void TakeArrivals();
  // False if there is more by now. Otherwise whoever leaves something wakes this thread.
  bool MaySleep();
  void Open(int descriptor, bool is_plaintext);
  void OnReady(std::uint64_t id, std::uint32_t events);
  void Read(Connection& connection);
  // Returns whether the connection must wait for a turn in uploads_, and queues it if necessary.
  bool AwaitsUploadTurn(Connection& connection);
  void StartUploadTurns();
  // Calls Begin() if the client passes SAN verification. Nothing is read while that is pending.
  void Admit(Connection& connection);
  // Finds out what the client speaks by its first bytes.
  void Begin(Connection& connection, std::string first);
  void Hear(Connection& connection, std::string_view bytes);
  void PumpRelay(Connection& connection);
  void Touch(Connection& connection);
  void Write(Connection& connection);
  void Watch(int descriptor, std::uint64_t id, std::uint32_t* watched, std::uint32_t events);
  // Ends the port's side, and waits for the client to end its own: a socket that is closed with
  // unread input takes back what was sent last.
  void Part(Connection& connection);
  // Reads what nobody wants to know any more. False if the client has ended, or sends too much of it.
  bool SkipInput(Connection& connection);
  void Close(Connection& connection);
  bool IsAnonymous(const Connection& connection) const;
  // Updates its part of anonymous_memory_, and closes connections beyond the budget, perhaps this one.
  void Account(Connection& connection);
  // Reads and writes anonymous connections in turn, for as long as the others have just taken.
  void ServeAnonymous();
  void Tick();
  void StartDraining();
  // Whether no client is left whom it would harm if the port ended.
  bool Drained() const;
  // Whether the port was stopped and can end.
  bool Finished();
  void RunLong();

  PortOptions options_;
  Dependencies dependencies_;
  int epoll_ = -1;
  int wake_ = -1;

  std::mutex mutex_;
  bool asleep_ = false;  // guarded by mutex_, as all below
  std::vector<std::unique_ptr<Call>> returned_;
  std::vector<std::unique_ptr<Call>> completed_;  // by the thread for long ones
  std::vector<std::pair<int, bool>> accepted_;    // the arguments of Serve()
  std::vector<std::function<void()>> tasks_;
  bool stopping_ = false;
  Instant stop_at_;

  // Changed by the port's thread.
  std::atomic<std::uint64_t> received_bytes_ = 0;
  std::atomic<std::uint64_t> sent_bytes_ = 0;

  // The port's thread only.
  absl::flat_hash_map<std::uint64_t, std::unique_ptr<Connection>> connections_;
  absl::flat_hash_map<std::string, std::size_t> connections_of_host_;  // none is 0
  std::uint64_t last_id_ = 0;
  std::vector<std::uint64_t> touched_;
  std::vector<std::uint64_t> unread_;  // hold bytes that the system does not tell of
  std::deque<std::uint64_t> anonymous_turns_;
  AnonymousMemory anonymous_memory_;
  UploadQueue uploads_{options_.upload_budget_bytes};
  SanVerifier san_verifier_;
  std::vector<std::uint64_t> verifying_;  // wait for san_verifier_
  std::string scratch_;
  std::vector<char> input_;
  Instant now_;
  const Duration tick_;
  Instant next_tick_;
  bool draining_ = false;
  std::shared_ptr<std::promise<void>> drained_;  // whom to tell once it is done
  Instant stop_by_ = Instant::Never();

  Mailbox<std::unique_ptr<Call>> long_calls_;
  std::thread thread_;
  std::thread long_thread_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_H_
