// An in-memory HTTP/2 client for tests. The caller moves the bytes between client and server.

#ifndef LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CLIENT_H_
#define LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CLIENT_H_

#include <nghttp2/nghttp2.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace lockstep::server::rpc {

class Http2Client {
 public:
  using Headers = std::vector<std::pair<std::string, std::string>>;

  struct Response {
    std::map<std::string, std::string> headers;  // including trailers
    std::string body;
    bool closed = false;
    std::uint32_t error = 0;  // the code of RST_STREAM
  };

  // `window` is the flow-control window of each stream. Only GrantWindow() replenishes it.
  explicit Http2Client(std::uint32_t window = 65535);
  ~Http2Client();

  // Starts a request, whose body Write() supplies. Returns the stream ID.
  std::int32_t Open(const std::string& path, const Headers& more = {},
                    const std::string& method = "POST",
                    const std::string& content_type = "application/grpc");
  void Write(std::int32_t stream, std::string_view bytes, bool end);
  // Sends a complete request with one message. Returns the stream ID.
  std::int32_t Call(const std::string& path, std::string_view message, const Headers& more = {});
  // Like Call(), but sends `body` without adding a length prefix.
  std::int32_t CallRaw(const std::string& path, std::string_view body, const Headers& more = {});
  void Cancel(std::int32_t stream);
  // Lets the server send `bytes` more on the stream.
  void GrantWindow(std::int32_t stream, std::int32_t bytes);

  // Removes and returns the bytes that are ready for the server.
  std::string Output();
  void Input(std::string_view bytes);

  Response& response(std::int32_t stream) { return responses_[stream]; }
  bool received_goaway() const { return received_goaway_; }
  nghttp2_session* session() { return session_; }

 private:
  struct Body {
    std::string bytes;
    bool ended = false;
    bool deferred = false;
  };
  static ssize_t Read(nghttp2_session* session, std::int32_t stream, std::uint8_t* to,
                      std::size_t length, std::uint32_t* flags, nghttp2_data_source* source,
                      void* self);

  nghttp2_session* session_ = nullptr;
  std::map<std::int32_t, Response> responses_;
  std::map<std::int32_t, std::unique_ptr<Body>> bodies_;
  bool received_goaway_ = false;
};

// Encodes an HTTP/2 frame, without validating it.
std::string Frame(std::uint8_t type, std::uint8_t flags, std::int32_t stream,
                  std::string_view payload);

// Prepends gRPC's length prefix to `message`.
std::string Framed(std::string_view message, bool compressed = false);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CLIENT_H_
