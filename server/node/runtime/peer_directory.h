// Where this node reaches the other members, and where clients do: by the membership; by this
// node's own settings; by what it has found out (server/node/membership/address_keeper.h); and by what peers say of
// themselves when they connect. The transport tries them in this order, until a member answers:
// machines that all have new addresses could elect no leader if only the membership counted, which
// only a leader changes.
//
// What peers say of themselves also matters for whoever is not in the membership that this node
// knows. A node that joins, or was away while all others were replaced, must answer a leader that
// it has never heard of; and a member that was removed must be told so when it knocks.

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
  // `configured`: members as this node's flags name them, perhaps none.
  PeerDirectory(NodeId self, const std::map<NodeId, Member>& configured,
                net::Environment& environment)
      : self_(self), configured_(configured), monitor_(environment.NewMonitor()) {}

  // Tells `transport` the peers, now and at each change, until told of another or of null.
  void Serve(PeerLinks* transport);

  void SetMembership(const raft::Membership& membership);

  // `node` has answered at `address`, or says that it is reached there.
  void SetFound(NodeId node, const std::string& address);

  // For PeerService: a peer has connected, or one of its streams has ended.
  void SetPresent(const net::PeerAddress& peer, bool here);

  // The announced addresses of the nodes that are connected to this one, or were since the last call.
  std::set<std::string> TakeCallers();

  // Why this node must not serve clients: another cluster claims its address
  // (server/node/membership/identity.h). Empty if none does.
  void SetClaim(std::string claim);
  std::string claim() const;
  bool is_claimed() const { return is_claimed_; }

  // Whom to be connected to, in the order of ids.
  std::vector<PeerTarget> Peers() const;

  // Where clients reach `node`; empty if that is not known. That is so of a member that has moved,
  // until the membership says where to: another cluster may be at its old address by now.
  std::string ClientAddressOf(NodeId node) const;
  // Where other members are to reach it; empty if that is not known.
  std::string PeerAddressOf(NodeId node) const;
  // Its address in a given configuration, which need not be the latest. If that has none, as above.
  std::string PeerAddressOf(NodeId node, const raft::Member& member) const {
    return member.peer_address.empty() ? PeerAddressOf(node) : member.peer_address;
  }

 private:
  // More than any cluster has: nobody can make this node dial without end.
  static constexpr std::size_t kPresentMax = 2 * raft::kMembersMax;

  // With the lock held:
  std::vector<PeerTarget> PeersNow() const;
  std::vector<std::string> AddressesNow(NodeId node) const;
  // Where other members reach it now; empty if that is not known.
  std::string ReachedAt(NodeId node) const;
  void TellTransport();

  const NodeId self_;
  const std::map<NodeId, Member> configured_;
  const std::unique_ptr<net::Monitor> monitor_;
  PeerLinks* transport_ = nullptr;
  raft::Membership membership_;
  std::map<NodeId, std::string> found_;  // of members
  // What members said last, also when they are gone: this node may be connected to them there.
  std::map<NodeId, std::string> said_;
  std::vector<net::PeerAddress> present_;  // one for each stream, in the order of their opening
  std::set<std::string> callers_;
  std::string claim_;
  std::atomic<bool> is_claimed_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PEER_DIRECTORY_H_
