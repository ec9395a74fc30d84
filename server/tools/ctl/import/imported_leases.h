// The leases that `lockstepctl import` creates in the target cluster. They keep their IDs and TTLs, and the import
// renews them until their owners can.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_IMPORTED_LEASES_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_IMPORTED_LEASES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "net/client.h"
#include "net/error.h"

namespace lockstep::server::ctl {

// An optional error is nullopt on success.
class ImportedLeases {
 public:
  explicit ImportedLeases(net::Client* target) : target_(*target) {}

  bool Contains(std::int64_t lease) const { return leases_.count(lease) != 0; }
  std::vector<std::int64_t> ids() const;

  // Grants the lease unless the target has it, and fails if it has it with a shorter TTL. `ttl` is in seconds;
  // 0 if the lease has expired in the source since its key was read.
  std::optional<net::Error> Add(std::int64_t lease, std::int64_t ttl);
  // The source may have reused the ID with another TTL. A lease that Add() has granted is then revoked and granted
  // again, which counts as an expiry.
  std::optional<net::Error> Update(std::int64_t lease, std::int64_t ttl);
  // Stops renewing the lease, and revokes it if Add() has granted it and it has no keys.
  std::optional<net::Error> Remove(std::int64_t lease);

  // Call RenewDue() often; it is cheap if no renewal is due.
  std::optional<net::Error> RenewDue() { return Renew(target_.environment().Now()); }
  std::optional<net::Error> RenewAll() { return Renew(Instant::Never()); }
  // Whether a renewal since the last call has found a lease expired, and so its keys deleted. Such a
  // lease is no longer contained.
  bool TakeExpired() { return std::exchange(expired_, false); }

 private:
  struct Lease {
    Instant due;
    std::int64_t ttl = 0;  // as given to Add()
    bool granted = false;
  };

  std::optional<net::Error> Revoke(std::int64_t lease);
  std::optional<net::Error> Renew(Instant due_by);

  net::Client& target_;
  std::map<std::int64_t, Lease> leases_;
  std::optional<Instant> next_scan_;
  bool expired_ = false;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_IMPORTED_LEASES_H_
