// Logs a warning when clients can bypass authentication on the peer port: after a start, and each time
// authentication is enabled.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_PEER_PORT_WARNING_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_PEER_PORT_WARNING_H_

#include "server/node/runtime/periodic_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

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

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_PEER_PORT_WARNING_H_
