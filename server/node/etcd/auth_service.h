// etcd's Auth service: logins, users, roles and permissions.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_AUTH_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_AUTH_SERVICE_H_

#include "server/node/auth/password_queue.h"
#include "server/node/etcd/call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// `batcher` and `passwords` must outlive the methods.
void AddAuth(Batcher* batcher, PasswordQueue* passwords, rpc::Methods* methods);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_AUTH_SERVICE_H_
