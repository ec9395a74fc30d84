// A fenced etcd still confirms keep-alives. While it does, the lease must not expire here, or a lock would have a holder in
// each cluster.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_HELD_LEASES_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_HELD_LEASES_H_

#include <optional>
#include <set>
#include <utility>

#include "absl/status/status.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

class HeldLeases {
 public:
  // Renews the leases that may last longer in `etcd` than here. Call it several times a second. It stops at `deadline`, and
  // returns whether more is due.
  absl::StatusOr<bool> RenewDue(const Member& etcd, Instant deadline);

 private:
  absl::Status Load(const Member& etcd);
  // Returns the time of the next check, or nullopt if the lease has ended in either cluster.
  static absl::StatusOr<std::optional<Instant>> Check(const Member& etcd, LeaseId lease);

  // Loaded once, since a fenced etcd grants no lease.
  std::optional<std::set<std::pair<Instant, LeaseId>>> due_;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_HELD_LEASES_H_
