// Makes a simulated cluster look like etcd to a standby.

#ifndef LOCKSTEP_SIM_DRILLS_SWITCHOVER_ETCD_IMITATION_H_
#define LOCKSTEP_SIM_DRILLS_SWITCHOVER_ETCD_IMITATION_H_

#include <functional>
#include <memory>

#include "core/types.h"
#include "net/transport.h"

namespace lockstep::sim {

// Returns a transport on which the methods of lockstep.v1 do not exist. Like etcd before 3.5.16, a watch that starts at
// the compacted revision also loses the deletes of that revision. `compacted` returns that revision.
std::shared_ptr<net::StreamingTransport> ImitateEtcd(
    std::shared_ptr<net::StreamingTransport> transport, std::function<Revision()> compacted);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SWITCHOVER_ETCD_IMITATION_H_
