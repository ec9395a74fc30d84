// etcd's API as JSON over HTTP: POST /v3/kv/range with {"key":"Zm9v"}. Each path stands for a method
// that is also served over gRPC, and calls it. Numbers of 64 bits are texts in JSON, and bytes are in
// base64.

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

#include "server/node/etcd/streams.h"
#include "server/node/rpc/call.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/rpc/http_api.h"

namespace lockstep::server::etcd {

class Gateway {
 public:
  // Calls those of `methods` that are etcd's. They belong to the thread on which `run` calls tasks, and
  // what they refer to must outlive the gateway.
  // At most `watches_max` watches, observers and bidirectional WebSockets are open at a time: they must leave
  // connections to others.
  // Large requests are refused while `pending_bytes_max` of requests await their responses, and small ones at
  // twice as much. Requests of bidirectional streams have such a budget of their own.
  Gateway(const rpc::Methods& methods, RunOnPort run, std::size_t watches_max,
          std::size_t pending_bytes_max = 16 << 20);
  // REQUIRES: the HTTP server that had Api() is gone, and `run` calls no more tasks.
  ~Gateway();

  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Whether `path` is below /v3/ or /v3beta/, which are the API's.
  static bool Serves(const std::string& path);
  // These paths, with bodies of at most so many bytes. Refers to the gateway.
  HttpApi Api(std::size_t body_bytes_max);

  // Ends the streams whose Grpc-Timeout has passed. To be called on the port's thread, at least each second.
  void ExpireStreams();

 private:
  class Budget;
  class Outbox;
  class Stream;
  class StreamAnswer;
  class UnaryAnswer;
  using Messages = std::vector<std::string>;  // protobuf's bytes
  struct Route {
    const rpc::Method* method = nullptr;  // null: it is not served
    std::string name;                     // "/etcdserverpb.KV/Range"
    std::string request;                  // the messages' types, as the resolver names them
    std::string response;
    // How many messages there may be, whatever the method is made of.
    bool takes_many = false;
    bool gives_many = false;
    bool is_endless = false;  // it goes on for as long as its client stays
    std::shared_ptr<Budget> budget;
  };

  std::unique_ptr<HttpResponse> Serve(HttpRequest request, std::function<void()> wake);
  // Makes messages of a body and gives them to `done`, on this or another thread. If that fails, the
  // answer in `outbox` is the error.
  void Read(const Route& route, std::string body, std::shared_ptr<Outbox> outbox,
            std::function<void(Messages)> done);
  // On the port's thread: begins a stream, and tells it that its client has taken enough.
  void Begin(const rpc::Method& method, std::uint64_t stream, const std::shared_ptr<Outbox>& outbox,
             const HttpRequest& head, const Messages& requests);
  void TellRoom(std::uint64_t stream);

  const rpc::Methods methods_;
  const RunOnPort run_;
  const std::unique_ptr<google::protobuf::util::TypeResolver> types_;
  std::map<std::string, Route, std::less<>> routes_;  // by their paths without "/v3"
  const std::size_t watches_max_;
  std::atomic<std::uint64_t> last_stream_ = 0;
  std::atomic<std::size_t> open_watches_ = 0;
  Instant next_expiry_ = Instant::Never();                              // the port's thread only
  std::unordered_map<std::uint64_t, std::unique_ptr<Stream>> streams_;  // the port's thread only
  Mailbox<std::function<void()>> long_work_;                            // translates what is large
  std::thread long_thread_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_GATEWAY_H_
