// A client's end of one gRPC connection, at the least cost: nghttp2 on a socket that never blocks, no
// threads, and all calls that one read brought about leave with one write.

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
#include "server/node/rpc/wire.h"
#include "server/shell/rpc/socket.h"
#include "server/shell/rpc/tls.h"

struct nghttp2_session;

namespace lockstep::server::rpc {

// Headers of a call, by their names in lower case.
using Metadata = std::map<std::string, std::string, std::less<>>;

// A request and what became of it. It can be used again once it has ended.
class ClientCall {
 public:
  void SetRequest(const google::protobuf::MessageLite& message);
  void SetRequest(std::string_view serialized);
  // Sends the server a deadline with the request.
  void SetTimeout(Duration timeout);
  void SetHeader(const std::string& name, std::string value) { headers_[name] = std::move(value); }
  // Keeps the server's header or trailer with this name: see wanted_header().
  void WantHeader(std::string name) { wanted_name_ = std::move(name); }
  // One more message, for methods that take several. They all leave at once.
  void AddRequest(const google::protobuf::MessageLite& message);

  // For methods that answer with any number of messages: `heard` gets each as it comes, and response()
  // has none. It must not begin or end calls.
  void Listen(std::function<void(std::string_view message)> heard) { heard_ = std::move(heard); }

  // Makes it an open call: ClientConnection::Send() adds requests for as long as the server lets it
  // last, and the server's messages are dropped. It begins with `headers`. Of the server's headers it
  // keeps the one that is named `wanted`.
  void KeepOpen(Metadata headers, std::string wanted) {
    is_open_ = true;
    headers_ = std::move(headers);
    wanted_name_ = std::move(wanted);
  }
  // Whether the server has sent its headers without ending the call.
  bool accepted() const { return accepted_; }
  // Empty if the server has not sent it.
  const std::string& wanted_header() const { return wanted_value_; }
  // Whether requests wait for the next Flush(), or for the server to make room.
  bool has_unsent() const { return sent_ < request_.size(); }

  // Why it failed, in words; empty if it was answered with status 0, and with one whole message unless
  // somebody listens.
  const std::string& error() const { return error_; }
  // The server's error code and message; Unavailable with error() if the call failed without them.
  absl::Status status() const;
  // The answer's message. REQUIRES: error() is empty.
  std::string_view response() const { return std::string_view(response_).substr(Prefix::kBytes); }

 private:
  friend class ClientConnection;

  // Hands on the messages that are whole.
  void TellHeard();

  std::function<void(std::string_view message)> heard_;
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
  // Hears of each call that has ended. It may begin others, and must do nothing else with the
  // connection.
  using Ended = std::function<void(ClientCall&)>;

  // In the clear, if `tls` is null. Unavailable says what the system answered; what TLS does not like
  // is told by Receive() and Flush().
  static absl::StatusOr<std::unique_ptr<ClientConnection>> Open(
      const Address& address, Duration timeout, const TlsClient* tls, Ended ended,
      const std::function<bool()>& cancelled = nullptr);
  // Whether Open() has failed because nobody listens at the address.
  static bool IsRefused(const absl::Status& status);
  ~ClientConnection();
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  int fd() const { return socket_.descriptor(); }
  // Whether Flush() could not write all, so that it is to be called again once fd() takes more.
  // TLS may also wait for the server's part of the handshake, so Flush() follows each Receive().
  bool blocked() const { return socket_.is_tls() ? socket_.waits_to_write() : !unsent_.empty(); }
  // Of HTTP/2, since the start.
  std::uint64_t received_bytes() const { return received_bytes_; }
  // False: the server cannot have received any part of a request.
  bool has_sent() const { return has_sent_; }

  // Sends it with the next Flush(). `path` is the method's, and outlives the call, as `call` does.
  void Begin(std::string_view path, ClientCall* call);
  // Sends one more request with the next Flush().
  // REQUIRES: `call` is open, was begun and has not ended; !call->has_unsent().
  void Send(const google::protobuf::MessageLite& request, ClientCall* call);
  // Asks the server for a sign of life, with the next Flush().
  void Ping();
  // Ends a call that was begun, with `why` as its error, with the next Flush().
  void Cancel(ClientCall* call, const std::string& why);

  // Takes what has arrived. Unavailable: the connection is lost, for the reason given; calls that had
  // no answer never end.
  absl::Status Receive();
  absl::Status Flush();

 private:
  struct Callbacks;

  ClientConnection(int fd, Socket::Tls tls, const Address& address, Ended ended);
  absl::Status Lost(const std::string& why) const;
  // The system, or TLS, has ended it.
  absl::Status Closed() const;
  absl::Status Take(const char* bytes, std::size_t size);

  Socket socket_;
  const std::string name_;
  const Ended ended_;
  nghttp2_session* session_ = nullptr;
  std::uint64_t received_bytes_ = 0;
  bool has_sent_ = false;
  bool has_open_call_ = false;  // it goes on when the server takes no new calls
  std::string unsent_;
  std::string going_away_;  // why the connection takes no more calls, if it does not
};

// One call over a connection of its own. The status says in words what went wrong.
absl::StatusOr<std::string> Ask(const Address& address, std::string_view path,
                                const google::protobuf::MessageLite& request, Duration timeout,
                                const TlsClient* tls);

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
