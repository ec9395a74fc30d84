#include "server/node/runtime/peer_directory.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "server/node/base/contact.h"

namespace lockstep::server {

void PeerDirectory::SetTransport(PeerLinks* transport) {
  const net::MonitorLock lock(*monitor_);
  transport_ = transport;
  UpdateTransport();
}

void PeerDirectory::SetMembership(const raft::Membership& membership) {
  raft::Membership copy = membership;
  const net::MonitorLock lock(*monitor_);
  membership_ = std::move(copy);
  UpdateTransport();
}

std::uint32_t PeerDirectory::cluster_version() const {
  const net::MonitorLock lock(*monitor_);
  return membership_.rules;
}

void PeerDirectory::SetDiscovered(NodeId node, const std::string& address) {
  const net::MonitorLock lock(*monitor_);
  if (membership_.Find(node) != nullptr && std::exchange(discovered_[node], address) != address) {
    UpdateTransport();
  }
}

void PeerDirectory::SetAliases(Aliases aliases) {
  const net::MonitorLock lock(*monitor_);
  aliases_ = std::move(aliases);
}

void PeerDirectory::SetInbound(const net::PeerAddress& peer, bool is_open) {
  const net::MonitorLock lock(*monitor_);
  if (is_open && inbound_.size() < kInboundMax) {
    inbound_.push_back(peer);
    if (callers_.size() < kInboundMax) {
      callers_.insert(peer.address);
    }
    if (membership_.Find(peer.id) != nullptr) {
      announced_[peer.id] = peer.address;
    }
  } else if (!is_open) {
    const auto found = std::find(inbound_.begin(), inbound_.end(), peer);
    if (found != inbound_.end()) {
      inbound_.erase(found);
    }
  }
  UpdateTransport();
}

void PeerDirectory::AddCaller(const std::string& address) {
  const net::MonitorLock lock(*monitor_);
  if (callers_.size() < kInboundMax) {
    callers_.insert(address);
    changes_.Notify();
  }
}

std::set<std::string> PeerDirectory::TakeCallers() {
  const net::MonitorLock lock(*monitor_);
  for (const net::PeerAddress& peer : inbound_) {
    callers_.insert(peer.address);
  }
  return std::exchange(callers_, {});
}

void PeerDirectory::SetClaim(std::string claim) {
  const net::MonitorLock lock(*monitor_);
  is_claimed_ = !claim.empty();
  if (claim_ != claim) {
    claim_ = std::move(claim);
    changes_.Notify();
  }
}

std::string PeerDirectory::claim() const {
  const net::MonitorLock lock(*monitor_);
  return claim_;
}

std::vector<PeerTarget> PeerDirectory::Peers() const {
  const net::MonitorLock lock(*monitor_);
  return PeersLocked();
}

std::string PeerDirectory::ClientAddressOf(NodeId node) const {
  const net::MonitorLock lock(*monitor_);
  const raft::Member* member = membership_.Find(node);
  const std::string reached = ReachedAt(node);
  const bool has_moved = member != nullptr && !member->peer_address.empty() && !reached.empty() &&
                         reached != member->peer_address &&
                         !aliases_.contains({member->peer_address, reached});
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
  const auto announced = announced_.find(node);
  return announced == announced_.end() ? "" : announced->second;
}

std::string PeerDirectory::PeerAddressOf(NodeId node) const {
  const net::MonitorLock lock(*monitor_);
  const std::vector<std::string> addresses = AddressesLocked(node);
  return addresses.empty() ? "" : addresses.front();
}

std::vector<std::string> PeerDirectory::AddressesLocked(NodeId node) const {
  std::vector<std::string> addresses;
  const auto add = [&addresses](const std::string& address) {
    if (!address.empty() && !absl::c_linear_search(addresses, address)) {
      addresses.push_back(address);
    }
  };
  if (const raft::Member* member = membership_.Find(node); member != nullptr) {
    add(member->peer_address);
    if (const auto configured = configured_.find(node); configured != configured_.end()) {
      add(configured->second.peer.ToString());
    }
    if (const auto found = discovered_.find(node); found != discovered_.end()) {
      add(found->second);
    }
    if (const auto announced = announced_.find(node); announced != announced_.end()) {
      add(announced->second);
    }
  }
  // A node that has moved may have announced several addresses. Use the latest.
  const auto announced = std::find_if(inbound_.rbegin(), inbound_.rend(),
                                      [node](const auto& peer) { return peer.id == node; });
  if (announced != inbound_.rend()) {
    add(announced->address);
  }
  return addresses;
}

std::vector<PeerTarget> PeerDirectory::PeersLocked() const {
  std::set<NodeId> ids;
  for (const auto& [id, member] : membership_.members) {
    ids.insert(id);
  }
  for (const net::PeerAddress& peer : inbound_) {
    ids.insert(peer.id);
  }
  ids.erase(self_);
  std::vector<PeerTarget> peers;
  for (const NodeId id : ids) {
    if (std::vector<std::string> addresses = AddressesLocked(id); !addresses.empty()) {
      const raft::Member* member = membership_.Find(id);
      peers.push_back(
          {id, std::move(addresses), member == nullptr ? Incarnation() : member->incarnation});
    }
  }
  return peers;
}

void PeerDirectory::UpdateTransport() {
  if (transport_ != nullptr) {
    transport_->SetPeers(PeersLocked());
  }
  changes_.Notify();
}

}  // namespace lockstep::server
