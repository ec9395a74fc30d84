// Notifies nodes that a peer refuses connections, as lockstepd's transport does after the peer's process has exited.
// Settings::fast_failover selects the mode: 0 is off, 1 sends true reports, and 2 adds false ones about healthy peers.

#ifndef LOCKSTEP_SIM_WORLD_REFUSED_CONNECTIONS_H_
#define LOCKSTEP_SIM_WORLD_REFUSED_CONNECTIONS_H_

#include <memory>
#include <vector>

#include "core/raft/message.h"
#include "core/random.h"
#include "core/types.h"
#include "sim/base/scheduler.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Listens to all nodes. All arguments must outlive it.
class RefusedConnections final : public NodeListener {
 public:
  RefusedConnections(const Settings& settings, const std::vector<std::unique_ptr<SimNode>>& nodes,
                     const Network& network, Scheduler& scheduler, Random random)
      : settings_(settings),
        nodes_(nodes),
        network_(network),
        scheduler_(scheduler),
        random_(random) {}

  // Called when a process exits. Schedules the reports to its peers.
  void Stops(const SimNode& node, bool power_cut) override;
  // Called after `node` has processed `message`. May schedule a false report about the sender.
  void MessageDone(const SimNode& node, const raft::Message& message) override;

 private:
  // `node` makes `attempts` connection attempts, each within a heartbeat interval, while `peer` is down.
  void Connect(SimNode* node, const SimNode* peer, int attempts);
  SimTime WithinAHeartbeat();

  const Settings& settings_;
  const std::vector<std::unique_ptr<SimNode>>& nodes_;
  const Network& network_;
  Scheduler& scheduler_;
  Random random_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_REFUSED_CONNECTIONS_H_
