// The leases of an etcd cluster that is the target of a replay.
//
// etcd has no mode in which it takes writes but expires nothing. An expiry would take a revision there, and so end the
// replay. Hence the leader renews all leases of etcd, and revokes them itself.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_ETCD_LEASES_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_ETCD_LEASES_H_

#include <map>
#include <vector>

#include "absl/status/status.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

class EtcdLeaseRenewer {
 public:
  // Renews the leases that it sees for the first time, and those that have used a quarter of their TTL.
  absl::Status RenewDue(const Member& etcd);

 private:
  std::map<LeaseId, Instant> due_;
};

// Gives etcd the lease with this TTL, or removes it for a TTL of 0. A lease that has keys in etcd stays as it is.
// `known` has the TTLs of etcd's leases, and is updated.
absl::Status SetEtcdLease(const Member& etcd, LeaseId lease, Duration time_to_live,
                          LeaseTtls* known);

absl::StatusOr<std::vector<std::string>> KeysOfEtcdLease(const Member& etcd, LeaseId lease);
absl::StatusOr<Revision> RevokeEtcdLease(const Member& etcd, LeaseId lease);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_ETCD_LEASES_H_
