// The sending half of the peer transport. Each peer has two long-lived streams: one for urgent messages (heartbeats,
// votes, responses), and one for large, ordered ones (appends with entries, snapshot chunks). Each has its own
// connection, to avoid head-of-line blocking. The receiving half is server/shell/peers/service.h.
//
// A broken stream is reopened with backoff, forever. The transport never retransmits: it reports the messages in flight
// as lost, and Raft retries.
//
// A peer's addresses are tried in rotation until the expected node responds, as far as the responder identifies itself
// (net/introduction.h).

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_TRANSPORT_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_TRANSPORT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/raft/message.h"
#include "core/types.h"
#include "net/introduction.h"
#include "net/shell/mutex.h"
#include "net/shell/outbox.h"
#include "server/node/runtime/peer_directory.h"

namespace lockstep::server {

namespace rpc {
class TlsClient;
}

struct PeerTransportOptions {
  // Null means plaintext. With TLS, the process must ignore SIGPIPE.
  std::shared_ptr<const rpc::TlsClient> tls;
  // The identity that each stream announces (net/introduction.h). Omitted if the address is empty.
  ClusterId cluster;
  net::PeerAddress self;
  // Returns the proof of membership for a stream with this introduction. Thread-safe, and may be called after
  // Shutdown(). If null, streams have none.
  std::function<std::string(const std::string& introduction)> prove;
  net::Outbox::Limits outbox;  // of each stream's send queue
  // The number of urgent messages kept for an unreachable peer. Among appends and snapshots, only the last are kept.
  std::uint64_t kept_while_down = 64;
  // The reconnect backoff doubles from min to max, minus a jitter of up to half, and resets once the peer responds.
  // Between the addresses of one peer it is min. Max is also the connect timeout, and a stream that has lasted longer
  // than max is reopened immediately.
  Duration backoff_min = Milliseconds(100);
  Duration backoff_max = Milliseconds(500);
  // Determines the interval and the timeout of pings, which idle streams send too.
  Duration election_timeout = Milliseconds(1000);
  // Reports that appends or a snapshot to `peer` were lost, and that more may be sent. Called on any thread, also
  // inside Send(), so it must be thread-safe and only enqueue. Never called after Shutdown() has returned.
  std::function<void(NodeId peer)> on_lost;
  // A connection to this peer was refused. Called as on_lost is.
  std::function<void(NodeId peer)> on_refused;
  // PeerLinkStats::connected may have changed. Called as on_lost is.
  std::function<void()> on_connection_changed;
};

class PeerTransport final : public PeerLinks {
 public:
  // Starts connecting to all peers.
  // REQUIRES: their IDs are distinct.
  PeerTransport(PeerTransportOptions options, const std::vector<PeerTarget>& peers);

  // Calls Shutdown().
  ~PeerTransport() override;

  PeerTransport(const PeerTransport&) = delete;
  PeerTransport& operator=(const PeerTransport&) = delete;

  void SetPeers(const std::vector<PeerTarget>& targets) override;

  // Sends each message to message.to, batched by stream and in order while that stream lasts. Drops and counts messages
  // that exceed the outbox's limits or kPeerMessageBytesMax, or that follow Shutdown(). Ignores unknown peers. Never
  // blocks. Thread-safe.
  void Send(std::vector<raft::Message> messages);

  // Reports that the peer `id` has connected to this node, which skips the reconnect backoff. Thread-safe.
  void PeerAppeared(NodeId id);

  std::vector<PeerLinkStats> Stats() const override;

  // Closes all streams within a fraction of a second, and drops queued messages. Thread-safe and idempotent.
  void Shutdown();

 private:
  struct Peer;

  static std::shared_ptr<Peer> Find(const std::vector<std::shared_ptr<Peer>>& peers, NodeId id);
  std::vector<std::shared_ptr<Peer>> peers() const;

  const PeerTransportOptions options_;
  mutable net::Mutex mutex_;
  std::vector<std::shared_ptr<Peer>> peers_ ABSL_GUARDED_BY(mutex_);
  bool shut_down_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_TRANSPORT_H_
