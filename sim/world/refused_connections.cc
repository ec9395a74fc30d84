#include "sim/world/refused_connections.h"

#include <variant>

namespace lockstep::sim {

void RefusedConnections::Stops(const SimNode& node, bool /*power_cut*/) {
  if (settings_.fast_failover == 0) {
    return;
  }
  for (const std::unique_ptr<SimNode>& other : nodes_) {
    if (other.get() != &node) {
      Connect(other.get(), &node, static_cast<int>(random_.Below(5)));
    }
  }
}

void RefusedConnections::MessageDone(const SimNode& node, const raft::Message& message) {
  // If heartbeats are often half an interval late, false reports to several nodes could depose a healthy leader.
  const bool is_punctual = settings_.delay_spread_us * 4 <= settings_.heartbeat_interval_us &&
                           settings_.clock_drift_ppm <= 10'000;
  const bool has_faults = scheduler_.now() < SimTime{} + Microseconds(settings_.fault_phase_us);
  if (settings_.fast_failover != 2 || !has_faults || (!is_punctual && node.id() != NodeId{1}) ||
      !std::holds_alternative<raft::AppendEntries>(message.body) || !random_.Chance(1, 4)) {
    return;
  }
  SimNode* const receiver = nodes_[node.id().value - 1].get();
  scheduler_.Call(WithinAHeartbeat(), [receiver, peer = message.from] {
    receiver->Deliver(SimDriver::RefusedConnection{peer});
  });
}

void RefusedConnections::Connect(SimNode* node, const SimNode* peer, int attempts) {
  if (attempts == 0) {
    return;
  }
  scheduler_.Call(WithinAHeartbeat(), [=, this] {
    if (peer->running()) {
      return;
    }
    if (!network_.IsCut(node->id(), peer->id())) {
      node->Deliver(SimDriver::RefusedConnection{peer->id()});
    }
    Connect(node, peer, attempts - 1);
  });
}

SimTime RefusedConnections::WithinAHeartbeat() {
  return scheduler_.now() + Microseconds(random_.Between(0, settings_.heartbeat_interval_us));
}

}  // namespace lockstep::sim
