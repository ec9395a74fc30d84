// An API for programs that speak HTTP, whoever serves it: requests with a body, and answers that may
// come in parts.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_HTTP_API_H_
#define LOCKSTEP_SERVER_SHELL_RPC_HTTP_API_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/types.h"

namespace lockstep::server {

// The gRPC metadata that services read: the headers "Grpc-Metadata-NAME", by NAME in lower case, and
// "authorization".
using HttpMetadata = std::map<std::string, std::string, std::less<>>;

struct HttpRequest {
  std::string method;  // "POST"
  std::string path;    // without what follows a question mark
  std::string peer;    // as rpc::Call::peer
  std::string body;
  // Why the body is not here, if it is not.
  absl::Status received;
  HttpMetadata metadata;
  std::optional<Duration> timeout = {};  // from the header Grpc-Timeout
  bool has_more = false;  // HttpResponse::Send() brings further bodies, as over a WebSocket

  // Takes one header, by its name in lower case. Ignores those that mean nothing here.
  void TakeHeader(std::string_view name, std::string_view value);
};

// What a client gets. Belongs to the thread that has asked for it, and is destroyed when the client has all of it
// or is gone.
class HttpResponse {
 public:
  // JSON.
  struct Part {
    std::string text;
    bool is_last = true;
    int code = 200;  // HTTP's. Only that of the first part counts.
    // It is of a stream, which clients read by chunks even if it has no other part.
    bool is_streamed = false;
  };

  virtual ~HttpResponse() = default;
  // What is there for the client. Nullopt: nothing yet. The server asks again after it was woken.
  virtual std::optional<Part> Next() = 0;
  // Whether it is of no use once its client sends no more. Any other answer is still given then.
  virtual bool ends_with_client() const { return false; }
  // Whether other clients wait for the memory of this response.
  virtual bool blocks_others() const { return false; }

  // A further body, smaller than kSmallBodyBytes. REQUIRES: HttpRequest::has_more.
  virtual void Send(std::string /*body*/) {}
  // False: no further body should be read until the next wake, or until Next() has returned more.
  virtual bool takes_more() const { return true; }
  static constexpr std::size_t kSmallBodyBytes = 64 << 10;
};

// An API without `serves` has no paths.
struct HttpApi {
  std::function<bool(const std::string& path)> serves = nullptr;
  // Thread-safe; must not block. `wake` may be called from any thread for as long
  // as the answer lives.
  std::function<std::unique_ptr<HttpResponse>(HttpRequest request, std::function<void()> wake)>
      serve = nullptr;
  // A larger body is not received.
  std::size_t body_bytes_max = 0;
  // Whose web pages may call it, and read the server's other pages; "*": all.
  std::vector<std::string> cors_origins = {};
  // The hosts that requests without TLS may name, against DNS rebinding. Empty, or with "*": all.
  std::vector<std::string> allowed_hosts = {};

  bool Serves(const std::string& path) const { return serves != nullptr && serves(path); }
  bool Allows(std::string_view origin) const;
  // Whether a page of `origin` may authenticate with its user's cookie: it is of `host` itself, or is listed
  // by name. "*" does not count, or any site could act as the user. Only browsers send an origin.
  bool AllowsCookie(std::string_view origin, std::string_view host, bool is_encrypted) const;
  // `host` is the header Host, perhaps with a port.
  bool AllowsHost(std::string_view host) const;
  // For a response with this status to a request with this header Origin, which may be empty. Names are in
  // lower case.
  std::vector<std::pair<std::string, std::string>> Headers(int status,
                                                           std::string_view origin) const;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP_API_H_
