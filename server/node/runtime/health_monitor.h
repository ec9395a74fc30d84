// Polls a running node for conditions that no event reports: peer connections, the loss of the leader, and readiness.
// It has the only regular timer of an idle node, so other checks that must poll share it (Callbacks::checked).

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_HEALTH_MONITOR_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_HEALTH_MONITOR_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "core/replica.h"
#include "server/node/base/event_log.h"
#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

class HealthMonitor {
 public:
  // Called by the monitor's task when the value changes.
  struct Callbacks {
    std::function<void(bool)> set_serving;  // the member is healthy; false at first
    // Called at each poll after three election timeouts without a leader.
    std::function<void()> lost_leader;
    // Whether the node does not lead, and a log sync has been in flight for the disk stall timeout.
    std::function<void(bool)> set_stalled;
    // Called after each poll, with the replica's status if it has responded. Must not block.
    std::function<void(const std::optional<Status>&)> checked;
  };

  // `node` and `log` must outlive the monitor.
  HealthMonitor(const ServiceContext* node, EventLog* log, Callbacks callbacks);

 private:
  // The last observed state of a peer connection.
  struct Link {
    Instant since;  // when the peer was first seen
    bool connected = false;
    bool logged = false;        // as connected or unreachable
    std::uint64_t dropped = 0;  // messages
  };

  // Returns the time of the next poll, in case nothing changes.
  Instant Poll();
  void CheckLinks();
  void CheckStatus(const std::optional<Status>& status);
  // On the leader, warns when client sessions approach their limit.
  void CheckSessions(const Status& status);
  void LogDiagnostics(const Status& status);

  const ServiceContext& node_;
  const Duration election_timeout_;
  EventLog& log_;
  const Callbacks callbacks_;

  // Owned by the task.
  std::map<NodeId, Link> links_;
  std::map<std::string, Instant> logged_at_;  // when each was logged, by event
  bool serving_ = false;
  bool stalled_ = false;
  bool many_sessions_ = false;  // CheckSessions() has warned

  PollingTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_HEALTH_MONITOR_H_
