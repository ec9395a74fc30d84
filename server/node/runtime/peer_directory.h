// Tracks the peer and client addresses of other nodes. The transport tries peer addresses in this order: from the
// membership, from this node's settings, discovered by querying other nodes, and announced by the
// peer when it connects. The membership alone is not enough: only a leader can change it, so a cluster whose addresses
// have all changed could never elect one.
//
// Announced addresses also cover nodes outside the known membership. A node that joins, or was down while all others
// were replaced, must respond to an unknown leader; and a removed member must learn of its removal.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/raft/membership.h"
#include "core/types.h"
#include "net/environment.h"
#include "net/introduction.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/polling_task.h"

namespace lockstep::server {

// A peer and its candidate addresses.
struct PeerTarget {
  NodeId id;
  std::vector<std::string> addresses;  // at least one; the first one is tried first
  Incarnation incarnation;             // identifies its data directory; 0 if unknown

  friend bool operator==(const PeerTarget&, const PeerTarget&) = default;
};

struct PeerLinkStats {
  NodeId peer;
  std::string address;                 // connected, or tried last
  std::vector<std::string> addresses;  // all candidates
  bool connected = false;              // the peer has accepted the message stream
  std::string error;                   // the last connection error, if any
  // Sums over both streams to the peer: one for urgent messages, one for entries and snapshots.
  std::uint64_t queued_messages = 0;
  std::uint64_t queued_bytes = 0;
  std::uint64_t sent_messages = 0;  // handed to the stream, which may break before they arrive
  std::uint64_t sent_batches = 0;
  std::uint64_t dropped_messages = 0;
  std::uint64_t streams_opened = 0;  // accepted by the peer
  std::uint64_t streams_failed = 0;  // including attempts to connect
  std::uint64_t sent_bytes = 0;
  std::uint64_t disconnections = 0;  // of the message stream
};

// Returns null if there is no link to `peer`.
inline const PeerLinkStats* FindLink(const std::vector<PeerLinkStats>& links, NodeId peer) {
  const auto found = std::ranges::find(links, peer, &PeerLinkStats::peer);
  return found == links.end() ? nullptr : &*found;
}

// The interface through which a node configures and observes its peer connections. Thread-safe.
class PeerLinks {
 public:
  virtual ~PeerLinks() = default;

  // Replaces the set of peers. Connects to those that are new, or no longer at the address in use. Closes the streams
  // to removed peers, and drops their queued messages.
  // REQUIRES: no two peers have the same id.
  virtual void SetPeers(const std::vector<PeerTarget>& peers) = 0;
  // Returns one entry per peer, in the order of the last SetPeers().
  virtual std::vector<PeerLinkStats> Stats() const = 0;
};

// Thread-safe. Does not block.
class PeerDirectory {
 public:
  // `configured` holds the members in this node's settings, and may be empty.
  PeerDirectory(NodeId self, const std::map<NodeId, Member>& configured,
                net::Environment& environment)
      : self_(self),
        configured_(configured),
        monitor_(environment.NewMonitor()),
        changes_(environment) {}

  // Signals a change of the membership, of an address, of an inbound stream or of the claim. The transport notifies it
  // when a link connects or disconnects.
  ChangeSignal& changes() { return changes_; }

  // Calls `transport->SetPeers()` now and after each change. Null detaches the transport.
  void SetTransport(PeerLinks* transport);

  void SetMembership(const raft::Membership& membership);
  // Of the latest membership, which may be uncommitted: all of its members know this version.
  std::uint32_t cluster_version() const;

  // Records that member `node` has responded at `address`, or has reported that address.
  void SetDiscovered(NodeId node, const std::string& address);

  // Pairs of a member's listed address and another spelling of it. A member that is reached there has not moved.
  using Aliases = std::set<std::pair<std::string, std::string>>;
  void SetAliases(Aliases aliases);

  // Records that an inbound stream from `peer` has opened or closed.
  void SetInbound(const net::PeerAddress& peer, bool is_open);

  // Records the announced address of a node whose stream is not admitted, for TakeCallers() alone.
  void AddCaller(const std::string& address);

  // Returns the announced addresses of the nodes that are connected to this one, or were since the last call.
  std::set<std::string> TakeCallers();

  // The claim is the reason why this node must not serve clients: another cluster expects a member at its address
  // (server/node/membership/identity.h). It is empty if no cluster does.
  void SetClaim(std::string claim);
  std::string claim() const;
  bool is_claimed() const { return is_claimed_; }

  // Returns the peers to connect to, ordered by ID.
  std::vector<PeerTarget> Peers() const;

  // Returns the client address of `node`, or "" if it is unknown. That includes a member that has moved, until the
  // membership is updated: another cluster may be at its old address by now.
  std::string ClientAddressOf(NodeId node) const;
  // Returns the preferred peer address of `node`, or "" if it is unknown.
  std::string PeerAddressOf(NodeId node) const;
  // As above, but prefers the address in `member`, which may be from an older configuration.
  std::string PeerAddressOf(NodeId node, const raft::Member& member) const {
    return member.peer_address.empty() ? PeerAddressOf(node) : member.peer_address;
  }

 private:
  // Exceeds any cluster's size, and limits how many addresses other hosts can make this node dial.
  static constexpr std::size_t kInboundMax = 2 * raft::kMembersMax;

  std::vector<PeerTarget> PeersLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  std::vector<std::string> AddressesLocked(NodeId node) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  // Returns the connected or else the last announced address of `node`, or "".
  std::string ReachedAt(NodeId node) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  void UpdateTransport() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);

  const NodeId self_;
  const std::map<NodeId, Member> configured_;
  const std::unique_ptr<net::Monitor> monitor_;
  ChangeSignal changes_;
  PeerLinks* transport_ ABSL_GUARDED_BY(monitor_) = nullptr;
  raft::Membership membership_ ABSL_GUARDED_BY(monitor_);
  std::map<NodeId, std::string> discovered_ ABSL_GUARDED_BY(monitor_);  // members only
  // Each member's last announced address. It outlives the inbound stream, since an outbound one may use it.
  std::map<NodeId, std::string> announced_ ABSL_GUARDED_BY(monitor_);
  std::vector<net::PeerAddress> inbound_ ABSL_GUARDED_BY(monitor_);  // one per stream, oldest first
  Aliases aliases_ ABSL_GUARDED_BY(monitor_);
  std::set<std::string> callers_ ABSL_GUARDED_BY(monitor_);
  std::string claim_ ABSL_GUARDED_BY(monitor_);
  std::atomic<bool> is_claimed_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_
