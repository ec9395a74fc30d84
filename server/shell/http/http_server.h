// An HTTP/1.1 server for pages such as /metrics, and for etcd's JSON gateway. One thread serves all connections, and
// others render the pages. Idle connections time out.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_HTTP_SERVER_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_HTTP_SERVER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <unordered_map>
#include <vector>

#include "absl/status/statusor.h"
#include "net/shell/mutex.h"
#include "server/node/port/http_policy.h"
#include "server/shell/http/page_renderer.h"
#include "server/shell/rpc/http_api.h"
#include "server/shell/rpc/port_memory.h"

struct MHD_Connection;
struct MHD_Daemon;

namespace lockstep::server {

// See rpc::HttpPolicy.
struct HttpLimits {
  static constexpr std::size_t kConnectionBytes = rpc::HttpPolicy::kConnectionBytes;

  std::size_t connections_bytes_max = 16 << 20;
  std::size_t receiving_bytes_max = 16 << 20;
  // Called for each refused connection, on the server's thread.
  std::function<void()> on_refused = [] {};
  MemoryLedger* memory = UnlimitedMemory();
};

class HttpServer {
 public:
  // Starts a server that responds to OPTIONS with 200, passes the paths of `api` to it, and serves other GET and HEAD
  // requests from `pages`.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(Pages pages, HttpApi api = {},
                                                           HttpLimits limits = {});
  // Aborts the responses in flight.
  ~HttpServer();

  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // Takes ownership of a socket and serves it. `peer` is needed for a relayed connection. See rpc::HttpPolicy::Open() for
  // `is_monitor`. Thread-safe.
  void Serve(int connection, std::string peer = "", bool is_encrypted = false,
             bool is_monitor = false);

 private:
  struct Request;
  struct Callbacks;
  struct Connection {
    rpc::HttpPolicy::Id id() const { return static_cast<rpc::HttpPolicy::Id>(descriptor); }

    int descriptor = -1;
    std::string peer;
    bool is_encrypted = false;
    bool is_monitor = false;  // by its first request
    Request* request = nullptr;
    bool is_evicted = false;
  };

  HttpServer(Pages pages, HttpApi api, HttpLimits limits);

  // Schedules Continue() for the request with this ID. Thread-safe.
  void Wake(std::uint64_t request);
  // Wakes the server's thread.
  void WakeLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // The server's thread.
  void Loop();
  // Closes the connections whose unread responses hold memory that others need.
  void EndBlockingResponses();
  void SetSending(Request& request, bool is_sending);
  // Handles the connections and wakes that other threads have queued. Returns false if the server is stopping.
  bool ProcessInbox();
  void Add(Connection accepted);
  void Remove(int descriptor);
  void Evict(const std::vector<rpc::HttpPolicy::Id>& connections);

  void TakeBody(Request& request, std::string_view bytes);
  // Moves the body out, and releases its charge.
  std::string ReleaseBody(Request& request);
  // Resumes a request after a socket event or a wake.
  void Continue(Request& request);
  static void Suspend(Request& request);
  // Calls Continue() once, at one of these epoll events or when the client leaves.
  void Await(Request& request, std::uint32_t events);
  void End(Request* request);

  const HttpApi api_;
  const HttpLimits limits_;
  MHD_Daemon* daemon_ = nullptr;
  int epoll_ = -1;
  int wake_ = -1;

  net::Mutex mutex_;
  std::deque<Connection> accepted_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::uint64_t> woken_ ABSL_GUARDED_BY(mutex_);  // requests
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;

  // The server's thread only.
  std::unordered_map<int, Connection> connections_;  // by descriptor
  rpc::HttpPolicy policy_{limits_.connections_bytes_max, limits_.receiving_bytes_max,
                          limits_.memory};
  std::unordered_map<std::uint64_t, Request*> requests_;
  std::uint64_t last_request_ = 0;
  std::map<std::uint64_t, Request*> sending_;  // those whose response may be unread
  Instant next_timeout_update_;

  std::unique_ptr<PageRenderer> renderer_;
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_HTTP_SERVER_H_
