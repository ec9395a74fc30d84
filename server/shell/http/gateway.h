// etcd's API as JSON over HTTP: POST /v3/kv/range with {"key":"Zm9v"}. Each path maps to a gRPC method. In JSON, 64-bit
// integers are strings, and bytes are base64.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_GATEWAY_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_GATEWAY_H_

#include <google/protobuf/util/type_resolver.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

#include "server/node/etcd/call.h"
#include "server/node/rpc/call.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/rpc/http_api.h"
#include "server/shell/rpc/port_memory.h"

namespace lockstep::server::etcd {

class Gateway {
 public:
  // Serves those of `methods` that have a JSON route, calling them through `run` on the port's thread. Their services must
  // outlive the gateway.
  // At most `watches_max` watches, election observers and bidirectional WebSockets may be open, to leave connections to
  // others.
  // Large requests are refused while `pending_bytes_max` of requests await their responses, and small ones at twice as
  // much. Requests of bidirectional streams have a separate budget of that size.
  Gateway(const rpc::Methods& methods, RunOnPort run, std::size_t watches_max,
          std::size_t pending_bytes_max = 16 << 20, MemoryLedger* ledger = UnlimitedMemory());
  // REQUIRES: the HTTP server that used Api() is destroyed, and `run` runs no more tasks.
  ~Gateway();

  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Whether `path` is below /v3/ or /v3beta/.
  static bool Serves(const std::string& path);
  // Returns the API for an HTTP server. The gateway must outlive it.
  HttpApi Api(std::size_t body_bytes_max);

  // Ends the streams whose Grpc-Timeout has passed. To be called on the port's thread, by next_expiry().
  void ExpireStreams();
  Instant next_expiry() const { return next_expiry_; }

 private:
  class Outbox;  // passes a call's responses to the HTTP server's thread
  class Stream;
  class StreamResponse;
  class UnaryResponse;
  using Messages = std::vector<std::string>;  // serialized protobuf
  struct Route {
    const methods::Row* row = nullptr;
    const rpc::Method* method = nullptr;  // null: it is not served
    std::string request = {};             // the type URLs of the messages
    std::string response = {};
    // As the .proto file declares them, however the method is implemented.
    bool client_streaming = false;
    bool server_streaming = false;
    std::shared_ptr<MemoryMeter> pending = nullptr;  // requests that await their responses
    std::size_t pending_bytes_max = 0;
    MemoryLedger* ledger = nullptr;
  };

  std::unique_ptr<HttpResponse> Serve(HttpRequest request, std::function<void()> wake);
  // Converts a JSON body to messages and calls `done`, on this or another thread. On failure, puts the error in
  // `outbox` instead.
  void ParseBody(const Route& route, std::string body, std::shared_ptr<Outbox> outbox,
                 std::function<void(Messages)> done);
  // Runs on the port's thread.
  void Begin(const rpc::Method& method, std::uint64_t stream, const std::shared_ptr<Outbox>& outbox,
             const HttpRequest& head, const Messages& requests);
  // Runs `action` on the port's thread, unless the stream has ended by then.
  void WithStream(std::uint64_t stream, std::function<void(Stream&)> action);

  const rpc::Methods methods_;
  const RunOnPort run_;
  const std::unique_ptr<google::protobuf::util::TypeResolver> types_;
  std::map<std::string, Route, std::less<>> routes_;  // by their paths without "/v3"
  const std::size_t watches_max_;
  std::atomic<std::uint64_t> last_stream_ = 0;
  std::atomic<std::size_t> open_watches_ = 0;
  Instant next_expiry_ = Instant::Never();                              // the port's thread only
  std::unordered_map<std::uint64_t, std::unique_ptr<Stream>> streams_;  // the port's thread only
  Mailbox<std::function<void()>> slow_work_;  // translations of large messages
  std::thread slow_thread_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_GATEWAY_H_
