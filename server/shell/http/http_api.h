// An API for programs that speak HTTP/1.1, whoever serves it: requests with a body, and answers that may
// come in parts.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_HTTP_API_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_HTTP_API_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"

namespace lockstep::server {

// gRPC metadata: the headers "Grpc-Metadata-NAME", by NAME in lower case.
using HttpMetadata = std::map<std::string, std::string, std::less<>>;

struct HttpRequest {
  std::string method;  // "POST"
  std::string path;    // without what follows a question mark
  std::string body;
  // Why the body is not here, if it is not.
  absl::Status received;
  HttpMetadata metadata;
};

// What a client gets. Belongs to the HTTP server's thread, and is destroyed when the client has all of it
// or is gone.
class HttpAnswer {
 public:
  // JSON.
  struct Part {
    std::string text;
    bool is_last = true;
    int code = 200;  // HTTP's. Only that of the first part counts.
  };

  virtual ~HttpAnswer() = default;
  // What is there for the client. Nullopt: nothing yet. The server asks again after it was woken.
  virtual std::optional<Part> Next() = 0;
  // Whether it is of no use once its client sends no more. Any other answer is still given then.
  virtual bool ends_with_client() const { return false; }
};

// An API without `serves` has no paths.
struct HttpApi {
  std::function<bool(const std::string& path)> serves = nullptr;
  // Called on the HTTP server's thread; must not block. `wake` may be called from any thread for as long
  // as the answer lives.
  std::function<std::unique_ptr<HttpAnswer>(HttpRequest request, std::function<void()> wake)>
      serve = nullptr;
  // A larger body is not received.
  std::size_t body_bytes_max = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_HTTP_API_H_
