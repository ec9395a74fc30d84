// One call of Peer.Exchange (net/proto/peer.proto), on a connection of its own.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_STREAM_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_STREAM_H_

#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/raft/message.h"
#include "net/introduction.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server {

// Used by one thread at a time, except for Wake().
class PeerStream {
 public:
  // Looks the host up and connects, which blocks; failure() tells if it could not. Once the peer has
  // accepted the stream, it has `patience` to answer each ping.
  PeerStream(const std::string& address, const PeerTransportOptions& options, Duration patience);
  ~PeerStream();

  PeerStream(const PeerStream&) = delete;
  PeerStream& operator=(const PeerStream&) = delete;

  // Why the stream is over, in a few words; empty while it lasts.
  const std::string& failure() const { return failure_; }
  // Whether nobody listens at the address.
  bool was_refused() const { return was_refused_; }
  bool accepted() const { return call_.accepted(); }
  // Who has accepted it, if that was said.
  std::optional<net::Answerer> answerer() const {
    return net::ParseAnswerer(call_.wanted_header());
  }
  // Whether it is up, and the system has taken all that was written.
  bool takes_more() const;

  // Sends the messages as one batch. Does not block: Tend() sends what the system does not take now.
  // Returns the batch's size. REQUIRES: takes_more().
  std::size_t Write(const std::vector<raft::Message>& messages);

  // Waits for the peer, for room to write, for the next ping or for Wake(), and does what is due then.
  // `lock` guards this stream, and is released during the wait.
  void Tend(std::unique_lock<std::mutex>& lock);
  // Ends the wait of Tend(), or the next one. For any thread.
  void Wake() const;

 private:
  using Clock = std::chrono::steady_clock;

  void Connect(const Address& address, const PeerTransportOptions& options);
  void KeepAlive(bool heard);
  // The first failure counts.
  void Fail(const std::string& why);
  void Check(const absl::Status& status);

  const std::chrono::nanoseconds ping_after_;
  const std::chrono::nanoseconds patience_;
  const int wake_;
  rpc::ClientCall call_;
  std::unique_ptr<rpc::ClientConnection> connection_;
  std::string failure_;
  bool was_refused_ = false;
  bool awaits_answer_ = true;  // to the call, or to a ping
  Clock::time_point due_;      // that answer is; else the next ping
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_STREAM_H_
