// The native Cluster service: node status, membership changes and leadership transfer.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_

#include "server/node/backup/backup_scheduler.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Returns the service's methods, which any thread may call. The arguments must outlive them.
rpc::Methods ClusterMethods(const ServiceContext* context, const BackupScheduler* backups);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_
