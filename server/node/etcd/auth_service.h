// etcd's Auth service: logins, users, roles and permissions.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_AUTH_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_AUTH_SERVICE_H_

#include "server/node/auth/password_queue.h"
#include "server/node/etcd/call.h"

namespace lockstep::server::etcd {

// `passwords` must outlive the methods.
RpcTable AuthRpcs(PasswordQueue* passwords);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_AUTH_SERVICE_H_
