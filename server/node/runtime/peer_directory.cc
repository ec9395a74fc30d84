#include "server/node/runtime/peer_directory.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/node/base/contact.h"

namespace lockstep::server {

void PeerDirectory::Serve(PeerLinks* transport) {
  const net::MonitorLock lock(*monitor_);
  transport_ = transport;
  TellTransport();
}

void PeerDirectory::SetMembership(const raft::Membership& membership) {
  const net::MonitorLock lock(*monitor_);
  membership_ = membership;
  TellTransport();
}

void PeerDirectory::SetFound(NodeId node, const std::string& address) {
  const net::MonitorLock lock(*monitor_);
  if (membership_.Find(node) != nullptr && std::exchange(found_[node], address) != address) {
    TellTransport();
  }
}

void PeerDirectory::SetPresent(const net::PeerAddress& peer, bool here) {
  const net::MonitorLock lock(*monitor_);
  if (here && present_.size() < kPresentMax) {
    present_.push_back(peer);
    if (callers_.size() < kPresentMax) {
      callers_.insert(peer.address);
    }
    if (membership_.Find(peer.id) != nullptr) {
      said_[peer.id] = peer.address;
    }
  } else if (!here) {
    const auto found = std::find(present_.begin(), present_.end(), peer);
    if (found != present_.end()) {
      present_.erase(found);
    }
  }
  TellTransport();
}

std::set<std::string> PeerDirectory::TakeCallers() {
  const net::MonitorLock lock(*monitor_);
  for (const net::PeerAddress& peer : present_) {
    callers_.insert(peer.address);
  }
  return std::exchange(callers_, {});
}

void PeerDirectory::SetClaim(std::string claim) {
  const net::MonitorLock lock(*monitor_);
  is_claimed_ = !claim.empty();
  claim_ = std::move(claim);
}

std::string PeerDirectory::claim() const {
  const net::MonitorLock lock(*monitor_);
  return claim_;
}

std::vector<PeerTarget> PeerDirectory::Peers() const {
  const net::MonitorLock lock(*monitor_);
  return PeersNow();
}

std::string PeerDirectory::ClientAddressOf(NodeId node) const {
  const net::MonitorLock lock(*monitor_);
  const raft::Member* member = membership_.Find(node);
  const std::string reached = ReachedAt(node);
  const bool has_moved = member != nullptr && !member->peer_address.empty() && !reached.empty() &&
                         reached != member->peer_address;
  if (member != nullptr && !member->client_address.empty() && !has_moved) {
    return ClientAddressIn(member->client_address);
  }
  const auto configured = configured_.find(node);
  if (configured == configured_.end() || !configured->second.client ||
      (has_moved && reached != configured->second.peer.ToString())) {
    return "";
  }
  return configured->second.client->ToString();
}

std::string PeerDirectory::ReachedAt(NodeId node) const {
  if (transport_ != nullptr) {
    for (const PeerLinkStats& link : transport_->Stats()) {
      if (link.peer == node && link.connected) {
        return link.address;
      }
    }
  }
  const auto said = said_.find(node);
  return said == said_.end() ? "" : said->second;
}

std::string PeerDirectory::PeerAddressOf(NodeId node) const {
  const net::MonitorLock lock(*monitor_);
  const std::vector<std::string> addresses = AddressesNow(node);
  return addresses.empty() ? "" : addresses.front();
}

std::vector<std::string> PeerDirectory::AddressesNow(NodeId node) const {
  std::vector<std::string> addresses;
  const auto add = [&addresses](const std::string& address) {
    if (!address.empty() &&
        std::find(addresses.begin(), addresses.end(), address) == addresses.end()) {
      addresses.push_back(address);
    }
  };
  if (const raft::Member* member = membership_.Find(node); member != nullptr) {
    add(member->peer_address);
    if (const auto configured = configured_.find(node); configured != configured_.end()) {
      add(configured->second.peer.ToString());
    }
    if (const auto found = found_.find(node); found != found_.end()) {
      add(found->second);
    }
    if (const auto said = said_.find(node); said != said_.end()) {
      add(said->second);
    }
  }
  // It may have said several, if it has moved: the last one counts.
  const auto said = std::find_if(present_.rbegin(), present_.rend(),
                                 [node](const auto& peer) { return peer.id == node; });
  if (said != present_.rend()) {
    add(said->address);
  }
  return addresses;
}

std::vector<PeerTarget> PeerDirectory::PeersNow() const {
  std::set<NodeId> ids;
  for (const auto& [id, member] : membership_.members) {
    ids.insert(id);
  }
  for (const net::PeerAddress& peer : present_) {
    ids.insert(peer.id);
  }
  ids.erase(self_);
  std::vector<PeerTarget> peers;
  for (const NodeId id : ids) {
    if (std::vector<std::string> addresses = AddressesNow(id); !addresses.empty()) {
      const raft::Member* member = membership_.Find(id);
      peers.push_back(
          {id, std::move(addresses), member == nullptr ? Incarnation() : member->incarnation});
    }
  }
  return peers;
}

void PeerDirectory::TellTransport() {
  if (transport_ != nullptr) {
    transport_->SetPeers(PeersNow());
  }
}

}  // namespace lockstep::server
