// Raises a fence at the other cluster, and verifies that it has its effect.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_FENCE_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_FENCE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// Whether etcd has refused a request because of its fence.
bool IsCorruptAlarm(const absl::Status& status);
// Tries a write that has no effect. Up to etcd 3.5, an alarm that is listed may not be in force.
absl::StatusOr<bool> EtcdRefusesWrites(const Member& etcd);

// FailedPrecondition if an alarm would turn off the permission checks of a member at `urls`.
absl::Status CheckAlarmKeepsPermissions(const Member& etcd, const Urls& urls);
// The same for all members. It also fails if an operator's next step is likely to lift the fence.
absl::Status CheckEtcdMayBeFenced(const Member& etcd, const Urls& urls);

// After a success, the other cluster refuses writes. For `copied`, see v1::FenceRequest.
absl::Status RaiseFence(const Member& other, std::uint64_t fence, Revision copied = {});

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_FENCE_H_
