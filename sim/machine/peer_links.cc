#include "sim/machine/peer_links.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {
namespace {

const raft::Config& RaftConfigOn(const Machine& machine) {
  return machine.services().settings().core.raft;
}

bool IsIncarnationOf(const server::PeerTarget& peer, Incarnation incarnation) {
  return peer.incarnation == Incarnation() || peer.incarnation == incarnation;
}

}  // namespace

SimPeerLinks::SimPeerLinks(Machine& machine, const server::Settings& settings,
                           const raft::Membership& membership)
    : machine_(machine),
      config_(settings.core.raft),
      self_{settings.node_id, settings.IntroducedPeerAddress(membership)} {
  machine_.process().Post({}, [this] { Redial(); });
}

SimPeerLinks::~SimPeerLinks() {
  for (const auto& [peer, stream] : streams_) {
    if (IsOpen(stream)) {
      Announce(stream.machine, false);
    }
  }
}

// Connects in a later event, because the caller holds the directory's lock.
void SimPeerLinks::SetPeers(const std::vector<server::PeerTarget>& peers) {
  peers_ = peers;
  if (!std::exchange(reconnect_is_due_, true)) {
    machine_.process().Post({}, [this] { Reconnect(); });
  }
}

std::vector<server::PeerLinkStats> SimPeerLinks::Stats() const {
  std::vector<server::PeerLinkStats> links;
  for (const server::PeerTarget& peer : peers_) {
    const PeerStream* const open = StreamTo(peer.id);
    const std::optional<PeerStream> stream = open != nullptr ? *open : Dial(peer);
    links.push_back({.peer = peer.id,
                     .address = stream.has_value() ? stream->address : peer.addresses.front(),
                     .addresses = peer.addresses,
                     .connected = stream.has_value() && IsReachable(stream->machine) &&
                                  IsIncarnationOf(peer, stream->incarnation)});
  }
  return links;
}

void SimPeerLinks::Connect(NodeId peer) {
  const server::PeerTarget* const target = StreamTo(peer) == nullptr ? FindPeer(peer) : nullptr;
  if (const std::optional<PeerStream> stream = target != nullptr ? Dial(*target) : std::nullopt) {
    streams_[peer] = *stream;
    Announce(stream->machine, true);
  }
}

NodeId SimPeerLinks::MachineOf(NodeId peer) const {
  const server::PeerTarget* const target = FindPeer(peer);
  if (target == nullptr) {
    return {};
  }
  if (const PeerStream* const stream = StreamTo(peer)) {
    return stream->machine;
  }
  for (const std::string& address : target->addresses) {
    if (const Machine* const other = MachineAt(address);
        other != nullptr && (!other->serves() || !IsReachable(other->number))) {
      return other->number;
    }
  }
  return {};
}

const server::PeerTarget* SimPeerLinks::FindPeer(NodeId id) const {
  const auto found = std::ranges::find(peers_, id, &server::PeerTarget::id);
  return found == peers_.end() ? nullptr : &*found;
}

Machine* SimPeerLinks::MachineAt(const std::string& address) const {
  const std::string resolved = WithIpAddress(address);
  for (Machine* const each : machine_.world.network.machines()) {
    if (each != nullptr && resolved.starts_with(each->addresses.peer.host) &&
        resolved == each->addresses.peer.ToString()) {
      return each;
    }
  }
  return nullptr;
}

bool SimPeerLinks::IsReachable(NodeId machine) const {
  return !machine_.world.network.IsCut(machine_.number, machine);
}

bool SimPeerLinks::IsOpen(const PeerStream& stream) const {
  const Machine* const other = machine_.world.network.machines()[stream.machine.value - 1];
  return other != nullptr && other->restart_count() == stream.process;
}

const SimPeerLinks::PeerStream* SimPeerLinks::StreamTo(NodeId peer) const {
  const auto found = streams_.find(peer);
  return found != streams_.end() && IsOpen(found->second) ? &found->second : nullptr;
}

std::optional<SimPeerLinks::PeerStream> SimPeerLinks::Dial(const server::PeerTarget& peer) const {
  for (const std::string& address : peer.addresses) {
    const Machine* const other = MachineAt(address);
    if (other != nullptr && other->serves() && IsReachable(other->number) &&
        RaftConfigOn(*other).cluster == config_.cluster && RaftConfigOn(*other).id == peer.id) {
      return PeerStream{address, other->number, other->restart_count(),
                        RaftConfigOn(*other).incarnation};
    }
  }
  return std::nullopt;
}

void SimPeerLinks::Announce(NodeId machine, bool is_open) const {
  const Machine& other = *machine_.world.network.machines()[machine.value - 1];
  other.services().context().directory->SetInbound(self_, is_open);
}

void SimPeerLinks::Reconnect() {
  reconnect_is_due_ = false;
  std::erase_if(streams_, [this](const auto& each) {
    const PeerStream& stream = each.second;
    if (!IsOpen(stream)) {
      return true;
    }
    const server::PeerTarget* const peer = FindPeer(each.first);
    // A node with other data keeps its stream only until the peer's ID is found at a preferred address.
    if (peer != nullptr && absl::c_linear_search(peer->addresses, stream.address) &&
        (IsIncarnationOf(*peer, stream.incarnation) ||
         Dial(*peer).value_or(stream).machine == stream.machine)) {
      return false;
    }
    Announce(stream.machine, false);
    return true;
  });
  for (const server::PeerTarget& peer : peers_) {
    Connect(peer.id);
  }
}

void SimPeerLinks::Redial() {
  Reconnect();
  for (const server::PeerTarget& peer : peers_) {
    if (StreamTo(peer.id) == nullptr) {
      for (const std::string& address : peer.addresses) {
        IntroduceAt(address);
      }
    }
  }
  SignalChanges();
  machine_.process().Post(config_.election_timeout / 2, [this] { Redial(); });
}

void SimPeerLinks::SignalChanges() {
  std::vector<NodeId> connected;
  for (const server::PeerLinkStats& link : Stats()) {
    if (link.connected) {
      connected.push_back(link.peer);
    }
  }
  if (std::exchange(connected_, connected) != connected) {
    machine_.services().context().directory->changes().Notify();
  }
}

// A process that is not the expected peer still learns who has connected to it.
void SimPeerLinks::IntroduceAt(const std::string& address) {
  const Machine* const other = MachineAt(address);
  if (other == nullptr || other == &machine_ || !IsReachable(other->number)) {
    return;
  }
  if (other->serves()) {
    if (RaftConfigOn(*other).cluster == config_.cluster) {
      Announce(other->number, true);
      Announce(other->number, false);
    }
  } else if (machine_.world.calls.PortAt(address) != nullptr) {  // it is bootstrapping
    machine_.process().Start([this, address] {
      SimTransport(machine_.world.calls, machine_.process(), {.machine = machine_.number})
          .Call(
              address, net::kExchangeMethod, "",
              {.deadline = machine_.process().Now() + config_.election_timeout / 2,
               .headers = {{net::kIntroductionKey, net::DescribeSender(config_.cluster, self_)}}});
    });
  }
}

}  // namespace lockstep::sim
