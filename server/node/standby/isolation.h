// A replay must lift etcd's fence. So it writes only to an etcd that listens at no address of its clients.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_ISOLATION_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_ISOLATION_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/standby/predecessors.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// Returns `link` with `etcd`, which it names, as a predecessor. The clients' URLs are those that etcd advertises, and those
// at which this cluster has followed it.
absl::StatusOr<Link> WithReplayTarget(const Member& etcd, Link link, std::uint64_t fence);
// REQUIRES: `link` is a result of WithReplayTarget().
const Predecessor& ReplayTargetOf(const Link& link);

// FailedPrecondition names a client URL at which `target` may respond.
absl::Status CheckIsolated(const Local& local, const Predecessor& target);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_ISOLATION_H_
