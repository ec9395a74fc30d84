// The requests of lockstep.v1.Standby that only change the stored state. Each may be repeated.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_OPERATIONS_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_OPERATIONS_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/proto/standby.pb.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

// These three require that no Worker runs. `state` is current.
absl::Status Follow(const Local& local, LocalState state, const v1::LinkRequest& request);
absl::Status Replay(const Local& local, LocalState state, const v1::LinkRequest& request);
absl::Status Promote(const Local& local, LocalState state,
                     const v1::PromoteStandbyRequest& request);

absl::Status Retire(const Local& local, LocalState state, const v1::RetireRequest& request);

// These two work on any member.
absl::StatusOr<v1::SourceState> Describe(const Local& local,
                                         const v1::DescribeSourceRequest& request);
absl::StatusOr<v1::SourceState> Fence(const Local& local, const v1::FenceRequest& request);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_OPERATIONS_H_
