// Applies rule 4 of identity.h to a running node: queries the nodes that connect to it without being its members, and
// sets PeerDirectory::claim().

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_CLAIM_MONITOR_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_CLAIM_MONITOR_H_

#include <functional>
#include <map>
#include <string>

#include "core/types.h"
#include "server/node/runtime/periodic_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// A claim lasts until its claimant responds without it, or until the process exits. That of a claimant without a leader,
// which may be a leftover, also expires a minute after its last response.
class ClaimMonitor {
 public:
  // `on_claimed` is called by the monitor's task. `node` must outlive the monitor.
  ClaimMonitor(const ServiceContext* node, std::function<void()> on_claimed);

 private:
  void Check();

  const ServiceContext& node_;
  const std::function<void()> on_claimed_;

  // Owned by the task.
  std::map<std::string, Instant> claimants_;  // when each claim expires, by peer address
  Instant next_query_;

  PeriodicTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_CLAIM_MONITOR_H_
