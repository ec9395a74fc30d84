// Logs rejected peer messages, refused connections, and a peer port that bypasses authentication.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_

#include <cstdint>
#include <functional>
#include <optional>

#include "core/replica.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/observe/clock_watch.h"
#include "server/shell/observe/stall_probe.h"
#include "server/shell/peers/service.h"

namespace lockstep::server {

// Also runs the checks of the machine's clock and CPU. Not thread-safe.
class Monitor {
 public:
  // The arguments must outlive the monitor. `refused_connections` returns a running total.
  Monitor(const ServiceContext* node, PeerService* peer_service,
          std::function<std::uint64_t()> refused_connections);

  // Call it after each health check, with the replica's status if it has responded. Does not block.
  void Check(const std::optional<Status>& status);

 private:
  void LogRejectedMessages();
  void LogRefusedConnections();
  // Warns after a start, and each time authentication is enabled.
  void CheckPeerPort(const Status& status);

  const ServiceContext& node_;
  PeerService* const peer_service_;
  const std::function<std::uint64_t()> refused_connections_;
  StallProbe stall_probe_{&node_};
  ClockWatch clock_watch_{&node_};

  std::uint64_t rejected_ = 0;
  std::uint64_t refused_ = 0;
  Instant next_risk_check_;
  int checks_with_risk_ = 0;  // in a row
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
