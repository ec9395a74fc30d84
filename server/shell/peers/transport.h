// The sending half of a node's connections to its peers. Each peer has two long-lived streams: one
// for what must not wait (heartbeats, votes, answers), one for what is large and comes in sequence
// (appends with entries, parts of snapshots). Each has a connection of its own, since all that one
// connection carries waits behind what was written to it before. The receiving half is
// server/shell/peers/service.h.
//
// A stream that ends is opened again after a back-off, forever. Nothing is sent twice by the
// transport, and what was on its way when a stream broke is lost: the sender is told, and Raft
// repeats what matters.
//
// A peer may have several addresses. They are tried in turns until it answers at one of them: it
// itself, as far as it says who it is (net/introduction.h).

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
#include "net/shell/outbox.h"
#include "server/node/runtime/peer_links.h"

namespace lockstep::server {

namespace rpc {
class TlsClient;
}

struct PeerTransportOptions {
  // Of all connections (server/shell/rpc/tls.h); null: in the clear. With it, the process must ignore SIGPIPE.
  std::shared_ptr<const rpc::TlsClient> tls;
  // What each stream says of this node (net/introduction.h); an empty address: nothing.
  ClusterId cluster;
  net::PeerAddress self;
  net::Outbox::Limits outbox;
  // Of messages that waited while a peer could not be reached, so many are kept for its return; of
  // appends and snapshots the last (net::Outbox::DropStale()).
  std::uint64_t kept_while_down = 64;
  // The wait before a broken stream is opened again: doubles from min to max, less a random part of
  // up to a half (never less than half of min); starts over once the peer has answered. Between the
  // addresses of one peer it is min. One attempt to connect may take max. A stream that has lasted
  // longer than max is opened again at once.
  Duration backoff_min = Milliseconds(100);
  Duration backoff_max = Milliseconds(500);
  // A peer that answers no ping for so long is cut off. Pings leave as often, when idle too.
  Duration election_timeout = Milliseconds(1000);
  // Appends or a snapshot to this peer were lost or dropped, and others may be sent. Called by
  // any thread, also inside Send(): it must be thread-safe and only enqueue. Not called any more
  // once Shutdown() has returned.
  std::function<void(NodeId peer)> on_lost;
  // A connection to this peer was refused. Called as on_lost is.
  std::function<void(NodeId peer)> on_refused;
};

class PeerTransport final : public PeerLinks {
 public:
  // Starts to connect to each peer at once.
  // REQUIRES: no two peers have the same id.
  PeerTransport(PeerTransportOptions options, const std::vector<PeerTarget>& peers);

  // As Shutdown().
  ~PeerTransport() override;

  PeerTransport(const PeerTransport&) = delete;
  PeerTransport& operator=(const PeerTransport&) = delete;

  void SetPeers(const std::vector<PeerTarget>& peers) override;

  // Sends each message to message.to. Never blocks. Drops (and counts) what is not within the
  // limits, longer than kPeerMessageBytesMax, or after Shutdown(); ignores unknown peers. What goes
  // to one peer by the same stream arrives in order while that lasts.
  // Those for one stream leave together. Thread-safe.
  void Send(std::vector<raft::Message> messages);

  // The peer has connected to this node, so that it is worth connecting to it at once. Thread-safe.
  void PeerAppeared(NodeId peer);

  std::vector<PeerLinkStats> Stats() const override;

  // Ends all streams, within a fraction of a second. What is queued is dropped. Thread-safe; later
  // calls do nothing.
  void Shutdown();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_TRANSPORT_H_
