// Keeps a lease alive, and the key that is held by it in view.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_LEASE_KEEPER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_LEASE_KEEPER_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

#include "core/types.h"
#include "server/tools/ctl/etcd_client.h"

namespace lockstep::server::ctl {

class LeaseKeeper {
 public:
  // Renews the lease five times in each time to live, in a thread of its own, until it is destroyed.
  // `asked`: when the lease was asked for, at the latest.
  LeaseKeeper(EtcdClientOptions cluster, std::int64_t lease, Duration time_to_live,
              std::chrono::steady_clock::time_point asked);
  ~LeaseKeeper();

  LeaseKeeper(const LeaseKeeper&) = delete;
  LeaseKeeper& operator=(const LeaseKeeper&) = delete;

  // From now on the lease is also lost once somebody else has deleted this key of it.
  void Watch(const std::string& key);

  // The lease has expired or was revoked, or it may have expired: no member has renewed it in time.
  bool lost() const { return lost_ || Clock::now() >= expiry(); }
  // The earliest time at which it expires without another renewal.
  std::chrono::steady_clock::time_point expiry() const { return ends_; }
  std::chrono::nanoseconds time_to_live() const { return time_to_live_; }

 private:
  using Clock = std::chrono::steady_clock;

  void Keep();
  // Returns when the lease must be renewed again.
  Clock::time_point Renew();
  bool IsHeld(const std::string& key);

  const std::int64_t lease_;
  const std::chrono::nanoseconds time_to_live_;
  EtcdClient client_;
  std::atomic<Clock::time_point> ends_;  // only if nobody renews it
  std::atomic<bool> lost_ = false;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool stop_ = false;  // guarded by mutex_, as the next
  std::string key_;
  std::thread thread_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_LEASE_KEEPER_H_
