// Responses that go on for as long as their client stays. They are written straight to the connection:
// libmicrohttpd cuts a chunk at the size of its buffer, and many clients parse each chunk as one message.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_OPEN_RESPONSE_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_OPEN_RESPONSE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/shell/rpc/http_api.h"

namespace lockstep::server {

// Belongs to one thread. The descriptor does not block, and outlives the response.
class OpenResponse {
 public:
  using Headers = std::vector<std::pair<std::string, std::string>>;

  virtual ~OpenResponse() = default;

  // Moves what can be moved. `has_left`: the client sends no more. False once the connection is to be closed.
  virtual bool Pump(bool has_left) = 0;
  // When to call Pump() again, as epoll's events; and also when the API wakes.
  virtual std::uint32_t events() const = 0;
};

// One chunk for each part of `answer`, the first of which is `first`.
std::unique_ptr<OpenResponse> RespondInChunks(int descriptor, const OpenResponse::Headers& headers,
                                              const HttpAnswer::Part& first,
                                              std::unique_ptr<HttpAnswer> answer);

// Accepts a WebSocket (RFC 6455) with this Sec-WebSocket-Key. `serve` gets the client's first message, and its
// answer the others. Each part is one text message.
std::unique_ptr<OpenResponse> RespondByWebSocket(
    int descriptor, const std::string& key,
    std::function<std::unique_ptr<HttpAnswer>(std::string body)> serve);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_OPEN_RESPONSE_H_
