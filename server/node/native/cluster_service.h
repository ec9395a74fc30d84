// The lockstep.v1.Cluster service: node status, membership changes and leadership transfer.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_

#include "server/node/backup/backup_scheduler.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

// Returns the service's methods, which the client port and the peer port may serve. `backups` must outlive them.
RpcTable ClusterRpcs(const BackupScheduler* backups);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_
