// Finds the leases that have expired, on the leader.
//
// The log's leases are ordered by expiry, but a renewal in memory postpones it. So the queue walks that order, and keeps
// each lease that is still alive under its later expiry. A keep-alive therefore costs nothing here.

#ifndef LOCKSTEP_CORE_LEASES_EXPIRY_QUEUE_H_
#define LOCKSTEP_CORE_LEASES_EXPIRY_QUEUE_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/container/btree_set.h"
#include "core/kv/mvcc/leases.h"
#include "core/leases/renewal_table.h"
#include "core/types.h"

namespace lockstep {

class ExpiryQueue {
 public:
  // Examines up to `count` leases, and removes and returns those that have expired at `now`, earliest first.
  // REQUIRES: no entry that is not applied to `leases` has a time before `now`.
  std::vector<LeaseId> TakeExpired(const kv::Leases& leases, const RenewalTable& table,
                                   ClusterTime now, std::size_t count);
  // Puts back a lease that TakeExpired() has returned.
  void Return(LeaseId lease) { postponed_.insert({ClusterTime(), lease}); }
  // When TakeExpired() next has a lease to examine.
  std::optional<ClusterTime> Next(const kv::Leases& leases) const;

 private:
  kv::Leases::Expiry walked_;  // each lease up to here is in postponed_, or was returned as expired
  absl::btree_set<kv::Leases::Expiry> postponed_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_LEASES_EXPIRY_QUEUE_H_
