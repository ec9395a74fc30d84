// lockstep.v1.Kv/Execute: a transaction of etcd's API within a session, so that it can be retried.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_EXECUTE_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_EXECUTE_SERVICE_H_

#include "server/node/etcd/call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

void AddExecute(Batcher* batcher, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_EXECUTE_SERVICE_H_
