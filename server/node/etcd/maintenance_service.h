// etcd's Maintenance service: Status, Alarm, Defragment, Downgrade and MoveLeader.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MAINTENANCE_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MAINTENANCE_SERVICE_H_

#include "server/node/etcd/call.h"

namespace lockstep::server::etcd {

// Adds the methods. `batcher` must outlive them.
void AddMaintenance(Batcher* batcher, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MAINTENANCE_SERVICE_H_
