// Checks before a switchover that the clients of the active cluster could use the other one.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_CLIENT_CHECKS_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_CLIENT_CHECKS_H_

#include "absl/status/status.h"
#include "net/proto/standby.pb.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

// FailedPrecondition lists the differences that `request` does not accept. Changes nothing. Passes if there is no link
// or if a switchover has begun, since the writes may be paused then.
absl::Status CheckClients(const Local& local, const LocalState& state,
                          const v1::SwitchoverRequest& request);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_CLIENT_CHECKS_H_
