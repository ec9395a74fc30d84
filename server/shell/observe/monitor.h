// Periodically logs rejected peer messages, refused connections, certificates that were renewed or will expire, and a
// peer port that bypasses authentication.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_

#include <cstdint>
#include <functional>

#include "server/node/runtime/service_context.h"
#include "server/node/runtime/tasks.h"
#include "server/shell/peers/service.h"
#include "server/shell/rpc/certificates.h"

namespace lockstep::server {

class Monitor {
 public:
  // The arguments must outlive the monitor. `refused_connections` returns a running total.
  Monitor(const ServiceContext* node, PeerService* peer_service, Certificates* certificates,
          std::function<std::uint64_t()> refused_connections);

 private:
  void LogRejectedMessages();
  void LogRefusedConnections();
  // Warns after a start, and each time authentication is enabled.
  void CheckPeerPort();

  const ServiceContext& node_;
  PeerService* const peer_service_;
  const std::function<std::uint64_t()> refused_connections_;

  // Owned by the tasks.
  std::uint64_t rejected_ = 0;
  std::uint64_t refused_ = 0;
  int checks_with_risk_ = 0;  // in a row

  PeriodicTask peer_port_task_;  // separate, because it waits for the replica
  PeriodicTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
