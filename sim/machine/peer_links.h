// Simulates server/shell/peers: a process reaches each peer at the addresses of its PeerDirectory, and announces its
// own address to the nodes that it connects to. The Network carries the messages.

#ifndef LOCKSTEP_SIM_MACHINE_PEER_LINKS_H_
#define LOCKSTEP_SIM_MACHINE_PEER_LINKS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/introduction.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/peer_directory.h"
#include "sim/machine/machine.h"

namespace lockstep::sim {

class SimPeerLinks final : public server::PeerLinks {
 public:
  // `settings` are those of the process on `machine`. Both must outlive this.
  SimPeerLinks(Machine& machine, const server::Settings& settings,
               const raft::Membership& membership);
  ~SimPeerLinks() override;
  SimPeerLinks(const SimPeerLinks&) = delete;
  SimPeerLinks& operator=(const SimPeerLinks&) = delete;

  void SetPeers(const std::vector<server::PeerTarget>& peers) override;
  std::vector<server::PeerLinkStats> Stats() const override;

  // Opens a stream to `peer`, unless one is open or the peer cannot be reached.
  void Connect(NodeId peer);
  // Returns the number of the machine to which messages for `peer` go. It may be down or cut off. Returns 0 if no
  // machine is at the peer's addresses, or another node runs there.
  NodeId MachineOf(NodeId peer) const;

 private:
  struct PeerStream {
    std::string address;
    NodeId machine;
    std::uint32_t process = 0;  // the machine's restart_count()
    Incarnation incarnation;    // of the node that has accepted it
  };

  const server::PeerTarget* FindPeer(NodeId id) const;
  Machine* MachineAt(const std::string& address) const;
  bool IsReachable(NodeId machine) const;
  bool IsOpen(const PeerStream& stream) const;
  // Returns null unless a stream to `peer` is open.
  const PeerStream* StreamTo(NodeId peer) const;
  // Returns the stream that an attempt to connect would open now.
  std::optional<PeerStream> Dial(const server::PeerTarget& peer) const;
  void Announce(NodeId machine, bool is_open) const;
  void Reconnect();
  void Redial();
  void SignalChanges();
  void IntroduceAt(const std::string& address);

  Machine& machine_;
  const raft::Config& config_;
  const net::PeerAddress self_;
  std::vector<server::PeerTarget> peers_;
  std::map<NodeId, PeerStream> streams_;
  std::vector<NodeId> connected_;  // as of the last SignalChanges()
  bool reconnect_is_due_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_PEER_LINKS_H_
