// Periodic checks of a running node that write to its log.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_

#include <cstdint>
#include <functional>

#include "server/node/runtime/periodic_task.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/observe/log.h"
#include "server/shell/peers/service.h"
#include "server/shell/rpc/certificates.h"

namespace lockstep::server {

// Logs rejected peer messages, refused connections, and certificates that were renewed or will expire.
class Monitor {
 public:
  // The arguments must outlive the monitor. `refused_connections` returns a running total.
  Monitor(PeerService* peer_service, NodeLog* log, Certificates* certificates,
          std::function<std::uint64_t()> refused_connections);

 private:
  void LogRejectedMessages();
  void LogRefusedConnections();

  PeerService* const peer_service_;
  NodeLog* const log_;
  const std::function<std::uint64_t()> refused_connections_;

  // Owned by the task.
  std::uint64_t rejected_ = 0;
  std::uint64_t refused_ = 0;

  PeriodicTask task_;
};

// Logs a warning when clients can bypass authentication on the peer port: after a start, and each time
// authentication is enabled.
class PeerPortWarning {
 public:
  // `node` must outlive this.
  explicit PeerPortWarning(const ServiceContext* node);

 private:
  void Check();

  const ServiceContext& node_;
  int checks_with_risk_ = 0;  // in a row; owned by the task
  PeriodicTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
