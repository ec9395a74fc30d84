// An outgoing stream of Raft messages: one call of Peer.Exchange (net/proto/peer.proto), on a connection of its own.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_STREAM_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_STREAM_H_

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/raft/message.h"
#include "net/introduction.h"
#include "net/shell/mutex.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server {

// Used by one thread at a time, except for Wake().
class PeerStream {
 public:
  // The stream pings after `interval` without input, and fails after `timeout` more.
  struct Pings {
    Duration interval;
    Duration timeout;
  };

  // Resolves the host and connects, which blocks. Sets failure() on an error. `pings` apply once the peer has accepted
  // the stream.
  PeerStream(const std::string& address, const PeerTransportOptions& options, Pings pings);
  ~PeerStream();

  PeerStream(const PeerStream&) = delete;
  PeerStream& operator=(const PeerStream&) = delete;

  // Returns why the stream ended, or "" while it is open.
  const std::string& failure() const { return failure_; }
  // Whether the connection failed with ECONNREFUSED.
  bool was_refused() const { return was_refused_; }
  bool accepted() const { return call_.accepted(); }
  // Returns the identity of the node that accepted the stream, if it sent one in the response header that call_ keeps.
  std::optional<net::Answerer> responder() const {
    return net::ParseAnswerer(call_.wanted_header());
  }
  // Whether the stream is up and the kernel has accepted all earlier writes.
  bool is_writable() const;

  // Sends the messages as one batch, and returns its size. Never blocks: Poll() sends the remainder.
  // REQUIRES: is_writable().
  std::size_t Write(const std::vector<raft::Message>& messages);

  // Waits for input, writability, the next ping or Wake(), and handles the event. `mutex` guards this stream, and is
  // released during the wait.
  void Poll(net::Mutex& mutex) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);
  // Interrupts the current or next Poll(). Thread-safe.
  void Wake() const;

 private:
  using Clock = std::chrono::steady_clock;

  void Connect(const Address& address, const PeerTransportOptions& options);
  void KeepAlive(bool received);
  void Ping(Clock::time_point now);
  // The first failure counts.
  void Fail(const std::string& why);
  void Check(const absl::Status& status);

  const std::chrono::nanoseconds ping_interval_;
  const std::chrono::nanoseconds ping_timeout_;
  const int wake_;
  rpc::ClientCall call_;
  std::unique_ptr<rpc::ClientConnection> connection_;
  std::string failure_;
  bool was_refused_ = false;
  bool awaits_response_ = true;  // to the call, or to a ping
  Clock::time_point due_;        // the deadline of that response, or else the time of the next ping
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_STREAM_H_
