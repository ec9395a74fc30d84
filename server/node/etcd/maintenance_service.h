// etcd's Maintenance service: Status, Alarm, Defragment, Downgrade and MoveLeader.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MAINTENANCE_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MAINTENANCE_SERVICE_H_

#include "server/node/etcd/call.h"

namespace lockstep::server::etcd {

RpcTable MaintenanceRpcs();

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MAINTENANCE_SERVICE_H_
