// The interface between the HTTP/1.1 and HTTP/2 servers and their content: read-only pages, and an API (etcd's JSON
// gateway) whose requests have a body and whose responses may be streamed.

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
#include "server/shell/rpc/origin_policy.h"

namespace lockstep::server {

// The complete response of a read-only HTTP endpoint, such as /metrics or /health.
struct Page {
  std::string content_type;
  std::string text;
  int code = 200;  // the HTTP status
};

// Returns the page for `target`, a path with an optional query ("/livez?verbose"), or nullopt if there is none. Ignores
// unknown query parameters. Thread-safe.
using Pages = std::function<std::optional<Page>(const std::string& target)>;

// The gRPC metadata that services read: the headers "Grpc-Metadata-NAME", by NAME in lower case, and
// "authorization".
using HttpMetadata = std::map<std::string, std::string, std::less<>>;

struct HttpRequest {
  std::string method;  // "POST"
  std::string path;    // without the query string
  std::string peer;    // the client's address: "ipv4:10.0.0.1:40000"
  std::string body;
  // An error if the request could not be received.
  absl::Status received;
  HttpMetadata metadata;
  std::optional<Duration> timeout = {};  // from the header Grpc-Timeout
  bool has_more = false;  // HttpResponse::Send() brings further bodies, as over a WebSocket

  // Records a header, whose name must be in lower case. Ignores unknown headers.
  void TakeHeader(std::string_view name, std::string_view value);
};

// A response in progress. Belongs to the thread that made the request, which destroys it once it is sent or the client
// has disconnected.
class HttpResponse {
 public:
  // A piece of the JSON body.
  struct Chunk {
    std::string text;
    bool is_last = true;
    int code = 200;  // the HTTP status; only the first chunk's counts
    // Whether it belongs to a stream, which clients read chunk by chunk even if there is only one.
    bool is_streamed = false;
  };

  virtual ~HttpResponse() = default;
  // Returns the next chunk, or nullopt if none is ready. The server calls again after a wake: a call of the `wake` that
  // it passed to HttpApi::serve.
  virtual std::optional<Chunk> Next() = 0;
  // Whether to abandon the response when the client half-closes. Other responses are still sent.
  virtual bool ends_with_client() const { return false; }
  // Whether other clients wait for the memory of this response.
  virtual bool blocks_others() const { return false; }

  // Passes a further request body, smaller than kSmallBodyBytes. REQUIRES: HttpRequest::has_more.
  virtual void Send(std::string /*body*/) {}
  // False: no further body should be read until the next wake, or until Next() has returned more.
  virtual bool accepts_messages() const { return true; }
  static constexpr std::size_t kSmallBodyBytes = 64 << 10;
};

// An API without `serves` has no paths.
struct HttpApi {
  std::function<bool(const std::string& path)> serves = nullptr;
  // Starts a request. Thread-safe; must not block. Any thread may call `wake` while the response exists.
  std::function<std::unique_ptr<HttpResponse>(HttpRequest request, std::function<void()> wake)>
      serve = nullptr;
  // A larger body is not received.
  std::size_t body_bytes_max = 0;
  OriginPolicy origin_policy = {};  // also for the server's pages

  bool Serves(const std::string& path) const { return serves != nullptr && serves(path); }
  // Returns the extra response headers, with lower-case names, for `status`, the content type, and the request's
  // Origin, which may be empty.
  std::vector<std::pair<std::string, std::string>> Headers(int status, std::string_view type,
                                                           std::string_view origin) const;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP_API_H_
