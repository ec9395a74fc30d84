// The method tables of those etcd services that have no state of their own. Each is defined in its NAME_service.cc.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_SERVICES_H_
#define LOCKSTEP_SERVER_NODE_ETCD_SERVICES_H_

#include "server/node/auth/password_queue.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// etcd's KV service: reads, writes, transactions and compaction.
//
// Returns the service's methods, and lockstep.v1.Kv/Execute: a transaction with a sequence number, for safe retries.
// `calls` must outlive them.
RpcTable KvRpcs(MultiStepCalls* calls);

// etcd's Auth service: logins, users, roles and permissions.
//
// `passwords` must outlive the methods.
RpcTable AuthRpcs(PasswordQueue* passwords);

// etcd's Lock and Election services. Both are wait queues, as in etcd's concurrency package. Each waiter owns a key
// NAME/LEASE, with the lease ID in hexadecimal. The oldest key holds the lock, or leads and has the proclaimed value.
// Clients that create such keys themselves share the same queues.
//
// Returns the methods of both services. `calls` must outlive them.
RpcTable ConcurrencyRpcs(MultiStepCalls* calls);

// etcd's Maintenance service: Status, Alarm, Defragment, Downgrade and MoveLeader.
RpcTable MaintenanceRpcs();

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_SERVICES_H_
