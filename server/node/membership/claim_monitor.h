// Detects a claim: another cluster lists this node's address as that of its own member, so this node must not serve
// clients. Queries the non-members that connect to this node, and sets PeerDirectory::claim().

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_CLAIM_MONITOR_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_CLAIM_MONITOR_H_

#include <functional>
#include <map>
#include <string>

#include "core/types.h"
#include "server/node/runtime/periodic_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// A claim lasts until the claimant responds without it, or until the process exits. If the claimant has no leader, it
// may be a leftover node, and its claim also expires a minute after its last response.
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
