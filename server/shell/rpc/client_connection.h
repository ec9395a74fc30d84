// A minimal gRPC client connection: nghttp2 on a non-blocking socket, without threads. All calls that are begun while
// one read is processed go out in one write.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_CLIENT_CONNECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_CLIENT_CONNECTION_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "google/protobuf/message_lite.h"
#include "server/node/base/address.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/socket.h"
#include "server/shell/rpc/tls.h"

struct nghttp2_session;

namespace lockstep::server::rpc {

// Headers of a call, by their names in lower case.
using Metadata = std::map<std::string, std::string, std::less<>>;

// A request and its outcome. Reusable once the call has ended.
class ClientCall {
 public:
  void SetRequest(const google::protobuf::MessageLite& message);
  void SetRequest(std::string_view serialized);
  // Sends the server a deadline with the request.
  void SetTimeout(Duration timeout);
  void SetHeader(const std::string& name, std::string value) { headers_[name] = std::move(value); }
  // Keeps the server's header or trailer with this name: see wanted_header().
  void WantHeader(std::string name) { wanted_name_ = std::move(name); }
  // Appends a message for a client-streaming method. All messages are sent together.
  void AddRequest(const google::protobuf::MessageLite& message);
  void AddRequest(std::string_view serialized);

  // Passes each message of a server-streaming method to `on_message` instead of response(). The callback must not begin
  // or end calls.
  void Listen(std::function<void(std::string_view message)> on_message) {
    on_message_ = std::move(on_message);
  }

  // Makes this an open call: ClientConnection::Send() adds requests until the server ends it, and the server's messages
  // are dropped. Sends `headers`, and keeps the response header named `wanted`.
  void KeepOpen(Metadata headers, std::string wanted) {
    is_open_ = true;
    headers_ = std::move(headers);
    wanted_name_ = std::move(wanted);
  }
  // Whether the server has sent its headers without ending the call.
  bool accepted() const { return accepted_; }
  // Returns the value of the wanted header, or "" if the server has not sent it.
  const std::string& wanted_header() const { return wanted_value_; }
  // Whether request bytes wait for the next Flush() or for flow control.
  bool has_unsent() const { return sent_ < request_.size(); }

  // Describes the failure. Empty if the call ended with status OK and, without Listen(), one complete message.
  const std::string& error() const { return error_; }
  // The server's error code and message; Unavailable with error() if the call failed without them.
  absl::Status status() const;
  // Returns the response message. REQUIRES: error() is empty.
  std::string_view response() const { return std::string_view(response_).substr(Prefix::kBytes); }

 private:
  friend class ClientConnection;

  // Passes the complete messages in response_ to on_message_.
  void DeliverMessages();

  std::function<void(std::string_view message)> on_message_;
  bool is_open_ = false;
  bool accepted_ = false;
  Metadata headers_;
  std::string wanted_name_;
  std::string wanted_value_;
  std::string request_;
  std::size_t sent_ = 0;
  std::int32_t stream_ = 0;
  std::string response_;
  std::string http_status_;
  int grpc_status_ = -1;  // none yet
  std::string grpc_message_;
  std::string error_;
};

// Used by one thread at a time. The text of each error begins with the address and ": ".
class ClientConnection {
 public:
  // Called when a call has ended. It may begin other calls, but must not otherwise use the connection.
  using OnCallEnded = std::function<void(ClientCall&)>;

  // Connects, in plaintext if `tls` is null. Returns Unavailable with the system's error. TLS errors surface later, in
  // Receive() and Flush().
  static absl::StatusOr<std::unique_ptr<ClientConnection>> Open(
      const Address& address, Duration timeout, const TlsClient* tls, OnCallEnded ended,
      const std::function<bool()>& cancelled = nullptr);
  // Whether Open() failed with ECONNREFUSED.
  static bool IsRefused(const absl::Status& status);
  ~ClientConnection();
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  int fd() const { return socket_.descriptor(); }
  const Socket& socket() const { return socket_; }
  // Whether Flush() must be called again once fd() is writable. TLS may also be waiting for the server's handshake, so
  // call Flush() after each Receive() too.
  bool blocked() const { return socket_.is_tls() ? socket_.waits_to_write() : !unsent_.empty(); }
  // Returns the total of HTTP/2 bytes received.
  std::uint64_t received_bytes() const { return received_bytes_; }
  // False: the server cannot have received any part of a request.
  bool has_sent() const { return has_sent_; }

  // Queues `call` to the method `path` for the next Flush(). Both must stay valid until the call has ended.
  void Begin(std::string_view path, ClientCall* call);
  // Sends one more request with the next Flush().
  // REQUIRES: `call` is open, was begun and has not ended; !call->has_unsent().
  void Send(const google::protobuf::MessageLite& request, ClientCall* call);
  // Queues an HTTP/2 PING for the next Flush().
  void Ping();
  // Ends a call that was begun, with `why` as its error, with the next Flush().
  void Cancel(ClientCall* call, const std::string& why);

  // Processes the available input. Returns Unavailable if the connection is lost; calls in flight then never end.
  absl::Status Receive();
  absl::Status Flush();

 private:
  struct Callbacks;

  ClientConnection(int fd, Socket::Tls tls, const Address& address, OnCallEnded ended);
  absl::Status ConnectionError(const std::string& why) const;
  // Returns the error for a closed socket or a TLS failure.
  absl::Status ClosedError() const;
  absl::Status Consume(const char* bytes, std::size_t size);

  Socket socket_;
  const std::string name_;
  const OnCallEnded on_call_ended_;
  nghttp2_session* session_ = nullptr;
  std::uint64_t received_bytes_ = 0;
  bool has_sent_ = false;
  bool has_open_call_ = false;  // an open call continues after GOAWAY
  std::string unsent_;
  std::string goaway_reason_;  // non-empty once the connection accepts no more calls
};

// Makes a unary call over a new connection. Returns the response, or Unavailable for any failure.
absl::StatusOr<std::string> CallUnary(const Address& address, std::string_view path,
                                      const google::protobuf::MessageLite& request,
                                      Duration timeout, const TlsClient* tls);

struct InvokeOptions {
  Duration timeout;
  const TlsClient* tls;  // null: plaintext
  // Polled while the call waits; true ends the call.
  std::function<bool()> cancelled = [] { return false; };
  std::optional<Duration> connect_timeout = std::nullopt;  // if shorter than `timeout`
};

struct CallOutcome {
  // OK if the call has ended, also with an error. Otherwise Unavailable, DeadlineExceeded or Cancelled.
  absl::Status status;
  bool was_sent = false;  // see ClientConnection::has_sent()
};

// Runs `call` over a connection of its own.
CallOutcome RunCall(const Address& address, std::string_view path, const InvokeOptions& options,
                    ClientCall* call);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CLIENT_CONNECTION_H_
