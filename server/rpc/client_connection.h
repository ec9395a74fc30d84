// A client's end of one gRPC connection, at the least cost: nghttp2 on a socket that never blocks, no
// threads, and all calls that one read brought about leave with one write.

#ifndef LOCKSTEP_SERVER_RPC_CLIENT_CONNECTION_H_
#define LOCKSTEP_SERVER_RPC_CLIENT_CONNECTION_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "google/protobuf/message_lite.h"
#include "server/address.h"
#include "server/rpc/socket.h"
#include "server/rpc/tls.h"
#include "server/rpc/wire.h"

struct nghttp2_session;

namespace lockstep::server::rpc {

// A request and what became of it. It can be used again once it has ended.
class ClientCall {
 public:
  void SetRequest(const google::protobuf::MessageLite& message);
  // One more message, for methods that take several. They all leave at once.
  void AddRequest(const google::protobuf::MessageLite& message);

  // For methods that answer with any number of messages: `heard` gets each as it comes, and response()
  // has none. It must not begin or end calls.
  void Listen(std::function<void(std::string_view message)> heard) { heard_ = std::move(heard); }

  // Why it failed, in words; empty if it was answered with status 0, and with one whole message unless
  // somebody listens.
  const std::string& error() const { return error_; }
  // The answer's message. REQUIRES: error() is empty.
  std::string_view response() const { return std::string_view(response_).substr(Prefix::kBytes); }

 private:
  friend class ClientConnection;

  // Hands on the messages that are whole.
  void TellHeard();

  std::function<void(std::string_view message)> heard_;
  std::string request_;
  std::size_t sent_ = 0;
  std::int32_t stream_ = 0;
  std::string response_;
  std::string http_status_;
  int grpc_status_ = -1;  // none yet
  std::string error_;
};

class ClientConnection {
 public:
  // Hears of each call that has ended. It may begin others, and must do nothing else with the
  // connection.
  using Ended = std::function<void(ClientCall&)>;

  // In the clear, if `tls` is null. Unavailable says what the system answered; what TLS does not like
  // is told by Receive() and Flush().
  static absl::StatusOr<std::unique_ptr<ClientConnection>> Open(const Address& address,
                                                                Duration timeout,
                                                                const TlsClient* tls, Ended ended);
  ~ClientConnection();
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  int fd() const { return socket_.descriptor(); }
  // Whether Flush() could not write all, so that it is to be called again once fd() takes more.
  bool blocked() const { return !unsent_.empty(); }

  // Sends it with the next Flush(). `path` is the method's, and outlives the call, as `call` does.
  void Begin(std::string_view path, ClientCall* call);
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
  bool was_heard_ = false;
  std::string unsent_;
  std::string going_away_;  // why the connection takes no more calls, if it does not
};

// One call over a connection of its own. The status says in words what went wrong.
absl::StatusOr<std::string> Ask(const Address& address, std::string_view path,
                                const google::protobuf::MessageLite& request, Duration timeout,
                                const TlsClient* tls);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_RPC_CLIENT_CONNECTION_H_
