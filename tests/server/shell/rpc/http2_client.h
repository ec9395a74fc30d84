// The client's end of a connection, in memory: says what a test wants said, and keeps what it hears.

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
    std::map<std::string, std::string> headers;  // those that follow the messages, too
    std::string body;
    bool closed = false;
    std::uint32_t error = 0;  // of a reset
  };

  // Takes so many bytes of a response until the test reads on.
  explicit Http2Client(std::uint32_t window = 65535);
  ~Http2Client();

  // Begins a request whose body is what Write() gives. Returns the stream's number.
  std::int32_t Open(const std::string& path, const Headers& more = {},
                    const std::string& method = "POST",
                    const std::string& content_type = "application/grpc");
  void Write(std::int32_t stream, std::string_view bytes, bool end);
  // A whole request with one message.
  std::int32_t Call(const std::string& path, std::string_view message, const Headers& more = {});
  void Cancel(std::int32_t stream);
  // Lets the server send so many bytes more on the stream.
  void ReadOn(std::int32_t stream, std::int32_t bytes);

  // What is to be sent to the server now.
  std::string Output();
  void Input(std::string_view bytes);

  Response& response(std::int32_t stream) { return responses_[stream]; }
  bool told_to_go() const { return told_to_go_; }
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
  bool told_to_go_ = false;
};

// A frame of HTTP/2, which may be one that no client should send.
std::string Frame(std::uint8_t type, std::uint8_t flags, std::int32_t stream,
                  std::string_view payload);

// A message as gRPC frames it.
std::string Framed(std::string_view message, bool compressed = false);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CLIENT_H_
