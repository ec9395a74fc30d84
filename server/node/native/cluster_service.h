// The lockstep.v1.Cluster service: node status, membership changes and leadership transfer.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_

#include <optional>

#include "core/replica.h"
#include "net/proto/cluster.pb.h"
#include "server/node/backup/backup_scheduler.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

// Returns the service's methods, which the client port and the peer port may serve. `backups` must outlive them.
RpcTable ClusterRpcs(const BackupScheduler* backups);

// A node's response to Cluster.Status. The metrics for alerts are derived from it too.
// It reads file sizes, so do not call it on the thread that runs the replica.
v1::StatusResponse DescribeNode(const ServiceContext& node, const Status& status,
                                const std::optional<BackupStatus>& backup = std::nullopt);

// With a quota, the size is what the quota counts. Without one it is that of state.db, and the limit is
// where writes would be refused. Reads file sizes.
v1::DatabaseSize DescribeDatabase(const ServiceContext& node, const Status& status);

// Whether a client's certificate also passes the peer port's TLS handshake. Reads the CA files.
bool AcceptsClientsAsPeers(const ServiceContext& node);

// Returns why non-members can use the peer port, or nullopt if they cannot or authentication is disabled. Reads the CA
// files.
std::optional<v1::PeerPortRisk> FindPeerPortRisk(const ServiceContext& node, const Status& status);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_CLUSTER_SERVICE_H_
