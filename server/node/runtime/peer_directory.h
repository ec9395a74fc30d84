// Tracks the peer and client addresses of other nodes. The transport tries peer addresses in this order: from the
// membership, from this node's settings, discovered by querying other nodes, and announced by the
// peer when it connects. The membership alone is not enough: only a leader can change it, so a cluster whose addresses
// have all changed could never elect one.
//
// Announced addresses also cover nodes outside the known membership. A node that joins, or was down while all others
// were replaced, must respond to an unknown leader; and a removed member must learn of its removal.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_

#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/raft/membership.h"
#include "core/types.h"
#include "net/environment.h"
#include "net/introduction.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/peer_links.h"

namespace lockstep::server {

// Thread-safe. Does not block.
class PeerDirectory {
 public:
  // `configured` holds the members in this node's settings, and may be empty.
  PeerDirectory(NodeId self, const std::map<NodeId, Member>& configured,
                net::Environment& environment)
      : self_(self), configured_(configured), monitor_(environment.NewMonitor()) {}

  // Calls `transport->SetPeers()` now and after each change. Null detaches the transport.
  void SetTransport(PeerLinks* transport);

  void SetMembership(const raft::Membership& membership);

  // Records that member `node` has responded at `address`, or has reported that address.
  void SetDiscovered(NodeId node, const std::string& address);

  // Records that an inbound stream from `peer` has opened or closed.
  void SetInbound(const net::PeerAddress& peer, bool is_open);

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
  PeerLinks* transport_ ABSL_GUARDED_BY(monitor_) = nullptr;
  raft::Membership membership_ ABSL_GUARDED_BY(monitor_);
  std::map<NodeId, std::string> discovered_ ABSL_GUARDED_BY(monitor_);  // members only
  // Each member's last announced address. It outlives the inbound stream, since an outbound one may use it.
  std::map<NodeId, std::string> announced_ ABSL_GUARDED_BY(monitor_);
  std::vector<net::PeerAddress> inbound_ ABSL_GUARDED_BY(monitor_);  // one per stream, oldest first
  std::set<std::string> callers_ ABSL_GUARDED_BY(monitor_);
  std::string claim_ ABSL_GUARDED_BY(monitor_);
  std::atomic<bool> is_claimed_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_
