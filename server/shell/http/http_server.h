// Pages for monitors and browsers, and an API for programs, over HTTP/1.1. One thread serves all
// connections; those that say nothing end by themselves.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_HTTP_SERVER_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_HTTP_SERVER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <unordered_map>
#include <vector>

#include "absl/status/statusor.h"
#include "server/shell/http/open_response.h"
#include "server/shell/rpc/http_api.h"
#include "server/shell/rpc/page.h"

struct MHD_Connection;
struct MHD_Daemon;

namespace lockstep::server {

class HttpServer {
 public:
  // Serves GET and HEAD requests with `pages`, OPTIONS with 200, and all other requests for the paths of `api` with it, until
  // the server is destroyed.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(Pages pages, HttpApi api = {});
  // Ends the answers that are under way.
  ~HttpServer();

  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // Serves a connection, which is the server's from now on. Any thread.
  void Serve(int connection, std::string peer = "", bool is_encrypted = false);

 private:
  struct Peer {
    std::string address;
    bool is_encrypted = false;
  };
  struct Request;
  struct Callbacks;

  HttpServer(Pages pages, HttpApi api);

  // Asks for the request with this number to be looked at again. Any thread.
  void Wake(std::uint64_t request);
  // Ends the thread's sleep. REQUIRES: mutex_ is held.
  void WakeLocked() const;

  // The server's thread.
  void Loop();
  // What other threads have left. False if the server is to end.
  bool TakeArrivals();
  void Add(int connection);
  // False if the client has taken too long.
  bool TakeBody(Request& request, std::string_view bytes);
  // Lets `response` have the connection, until it ends.
  void HandOver(Request& request, std::unique_ptr<OpenResponse> response);
  // After an event of its connection, or a wake.
  void Continue(Request& request);
  void Suspend(Request& request);
  static void Resume(Request& request);
  // Learns it if the client leaves while there is nothing to send to it.
  void WatchForEnd(Request& request);
  void End(Request* request);

  const Pages pages_;
  const HttpApi api_;
  MHD_Daemon* daemon_ = nullptr;
  int epoll_ = -1;
  int wake_ = -1;
  std::map<int, Peer> peers_;  // by descriptor; an entry stays until that is used again

  std::mutex mutex_;
  std::map<int, Peer> accepted_;      // guarded by mutex_, as all below
  std::vector<std::uint64_t> woken_;  // requests
  bool stopping_ = false;

  // The server's thread only.
  std::unordered_map<std::uint64_t, Request*> requests_;
  std::uint64_t last_request_ = 0;
  std::size_t receiving_bytes_ = 0;

  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_HTTP_SERVER_H_
