// A machine of a Deployment: a volume, two addresses, and a supervisor that keeps lockstepd running. Unlike a SimNode
// it has no fixed node ID, and reaches its peers by address, as server/shell/peers/link.h does.

#ifndef LOCKSTEP_SIM_DRILLS_DEPLOYED_NODE_H_
#define LOCKSTEP_SIM_DRILLS_DEPLOYED_NODE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/random.h"
#include "sim/machine/machine.h"
#include "sim/machine/node_services.h"

namespace lockstep::sim {

class Deployment;

class DeployedNode final : private Machine::Owner {
 public:
  // `deployment` must outlive this.
  DeployedNode(Deployment* deployment, const MachineAddresses& addresses, const Random& random);
  ~DeployedNode() override { Kill(); }
  DeployedNode(const DeployedNode&) = delete;
  DeployedNode& operator=(const DeployedNode&) = delete;

  // Starts a process with `flags`, and another one whenever it has exited. Restart() uses the same flags.
  void Start(server::Settings flags);
  void Restart() { Start(flags()); }
  // kill -9, without a restart.
  void Kill();

  const MachineAddresses& addresses() const { return machine_.addresses; }
  const server::Settings& flags() const { return machine_.flags; }
  Disk& disk() { return machine_.disk; }
  server::FileSystem& files() { return machine_.files; }
  bool has_replica() const { return machine_.serves(); }
  bool is_claimed() const { return has_replica() && directory().is_claimed(); }
  // Why a process has last exited by itself since Start().
  const std::optional<server::StartFailure>& last_exit() const { return last_exit_; }
  // REQUIRES, for both: has_replica().
  const Replica& replica() const { return machine_.services().driver().replica(); }
  const ReplicaConfig& config() const { return machine_.services().settings().core; }

 private:
  struct Link {
    DeployedNode* to = nullptr;
    std::uint64_t process = 0;  // its machine's life() when the link was opened
    bool is_member = false;     // it has the expected incarnation

    bool is_open() const { return to->machine_.life() == process; }
  };

  void Launch();
  std::optional<server::StartFailure> StartNode(const server::Settings& settings) override;
  void OnEffects(const Effects& effects) override;
  void OnDiskFailure(const absl::Status& status, const char* what) override;
  void Exit(server::StartFailure why);

  server::PeerDirectory& directory() const { return *machine_.services().context().directory; }
  bool IsConnected(NodeId peer, const std::string& address) const override;
  void Reconnect();
  void ReconnectPeriodically();
  std::optional<Link> Dial(const server::PeerTarget& peer, const std::string& address);
  void Announce(DeployedNode& to, bool is_present);
  void Send(raft::Message message) override;

  Deployment& deployment_;
  Random random_;
  std::optional<server::StartFailure> last_exit_;
  std::map<NodeId, Link> links_;
  Machine machine_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DEPLOYED_NODE_H_
