// Pages that tell probes over HTTP how a node is. Their paths and what they say are those of etcd,
// which balancers and supervisors know.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_PAGES_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_PAGES_H_

#include <functional>
#include <optional>
#include <string>

#include "core/replica.h"
#include "server/shell/rpc/page.h"

namespace lockstep::server {

struct HealthChecks {
  // Makes a linearizable read. Called only if a page needs it, and the node knows a leader.
  std::function<bool()> can_read = [] { return true; };
  // If not 0, /readyz has etcd's check non_learner, for this member.
  NodeId must_vote = {};
};

// /version, which the peer port serves too.
Page VersionPage();

//   /health    whether the node can serve writes and linearizable reads, as JSON
//   /readyz    the same as a line for each check
//   /livez     whether the node answers at all: if not, a restart may help
//   /version   the release, as JSON
//
//   /health?serializable=true   well also without a leader
//   /health?exclude=NOSPACE     well also if its disk has no room for more data
//   /readyz?verbose             names the checks also if all is well; /livez can do so, too
//   /readyz?exclude=NAME        without that check
//   /readyz/NAME                that check alone
//
// Whoever fails gets 503 and the reason. Nullopt for any other path. `status` is empty if the node
// did not answer in time; `belongs` is false if its data is of another cluster than its peers'.
std::optional<Page> HealthPage(const std::string& target, const std::optional<Status>& status,
                               bool belongs, const HealthChecks& checks = {});

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_PAGES_H_
