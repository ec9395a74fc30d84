// A lease that is renewed in the background.

#ifndef LOCKSTEP_NET_CLIENT_LEASE_KEEPER_H_
#define LOCKSTEP_NET_CLIENT_LEASE_KEEPER_H_

#include <cstdint>
#include <memory>
#include <string>

#include "core/types.h"
#include "net/client.h"
#include "net/environment.h"

namespace lockstep::net {

// Thread-safe. Instants are on the clock of Client::environment().
class LeaseKeeper {
 public:
  // Grants a lease, and renews it five times per TTL. `client` must outlive the keeper.
  static Outcome<std::unique_ptr<LeaseKeeper>> Grant(Client* client, std::int64_t ttl_seconds,
                                                     CallOptions options = {});

  // Stops renewing. The lease expires unless it was revoked.
  ~LeaseKeeper();
  LeaseKeeper(const LeaseKeeper&) = delete;
  LeaseKeeper& operator=(const LeaseKeeper&) = delete;

  std::int64_t id() const { return id_; }
  Duration time_to_live() const { return time_to_live_; }

  // Whether the lease has expired or was revoked, or it may have expired because no renewal succeeded in time.
  // Once true, it stays true.
  bool lost() const;
  // Returns the earliest time at which the lease can expire without another renewal.
  Instant expiry() const;

  // From now on the lease also counts as lost once `key` is no longer attached to it.
  void RequireKey(const std::string& key);

  // Stops renewing, and revokes the lease, retrying until expiry() at most. Returns false if it no longer existed.
  Outcome<bool> Revoke(CallOptions options = {});

 private:
  LeaseKeeper(Client* client, std::int64_t id, Duration time_to_live, Instant requested_at);

  void Stop();
  bool IsStopped() const;
  void Keep();
  // Returns the time of the next renewal.
  Instant Renew();

  Client& client_;
  const std::int64_t id_;
  const Duration time_to_live_;
  const std::unique_ptr<Monitor> monitor_;
  Instant expiry_ ABSL_GUARDED_BY(monitor_);
  bool is_gone_ ABSL_GUARDED_BY(monitor_) = false;
  bool is_stopped_ ABSL_GUARDED_BY(monitor_) = false;
  std::string key_ ABSL_GUARDED_BY(monitor_);
  std::unique_ptr<Task> task_;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_LEASE_KEEPER_H_
