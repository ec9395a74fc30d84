// The HTTP health endpoints, with etcd's paths and responses, for load balancers and supervisors.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_PAGES_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_PAGES_H_

#include <functional>
#include <optional>
#include <string>

#include "core/replica.h"
#include "server/shell/rpc/http_api.h"

namespace lockstep::server {

struct HealthChecks {
  // Makes a linearizable read. Called only if a page needs it, and the node knows a leader.
  std::function<bool()> can_read = [] { return true; };
  // If not 0, /readyz has etcd's check non_learner, for this member.
  NodeId must_vote = {};
  // Gets the result of each check of /livez and /readyz. `type` is the path without its slash.
  std::function<void(const std::string& type, const std::string& name, bool has_passed)> count =
      [](const std::string&, const std::string&, bool) {};
};

// /version, which the peer port serves too.
Page VersionPage();

//   /health    whether the node can serve writes and linearizable reads, as JSON
//   /readyz    likewise, with one line per check
//   /livez     whether the node responds at all; if not, a restart may help
//   /version   the release, as JSON
//
//   /health?serializable=true   healthy even without a leader
//   /health?exclude=NOSPACE     healthy even if the disk is full
//   /readyz?verbose             lists the checks even if all pass; also for /livez
//   /readyz?exclude=NAME        skips that check
//   /readyz/NAME                runs only that check
//
// A failed check gives 503 and the reason. Returns nullopt for any other path. `status` is empty if the node did not
// respond in time. `cluster_matches` is false if its data belongs to another cluster than its peers'.
std::optional<Page> HealthPage(const std::string& target, const std::optional<Status>& status,
                               bool cluster_matches, const HealthChecks& checks = {});

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_HEALTH_PAGES_H_
