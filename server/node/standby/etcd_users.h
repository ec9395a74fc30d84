// Compares the users and roles of this cluster with etcd's. A replay cannot copy them, since etcd takes no password hash.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_ETCD_USERS_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_ETCD_USERS_H_

#include "absl/status/status.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// FailedPrecondition names the first difference, and what to do. A password counts as equal if etcd has had at least as
// many auth changes as this cluster.
absl::Status CheckEtcdUsers(const Member& etcd, const kv::AuthRow& theirs, const kv::AuthRow& ours);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_ETCD_USERS_H_
