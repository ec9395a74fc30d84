// Changes how the other cluster looks to a standby: like etcd, or with watches that lag.

#ifndef LOCKSTEP_SIM_DRILLS_SWITCHOVER_REMOTE_TRANSPORT_H_
#define LOCKSTEP_SIM_DRILLS_SWITCHOVER_REMOTE_TRANSPORT_H_

#include <functional>
#include <memory>
#include <string>

#include "core/types.h"
#include "net/environment.h"
#include "net/transport.h"

namespace lockstep::sim {

struct RemoteBehavior {
  // If set, the methods of lockstep.v1 do not exist. Like etcd before 3.5.16, a watch that starts at the compacted
  // revision also loses the deletes of that revision. The function returns that revision.
  std::function<Revision()> etcd_compacted;
  // The responses of a watch arrive this much later, so other calls overtake them.
  Duration watch_delay;
  // Returns the address that a connection to the given one really reaches.
  std::function<std::string(const std::string&)> route;
};

// `environment` must outlive the result.
std::shared_ptr<net::StreamingTransport> WithBehavior(
    std::shared_ptr<net::StreamingTransport> transport, net::Environment* environment,
    RemoteBehavior behavior);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SWITCHOVER_REMOTE_TRANSPORT_H_
