// Distributed locks, compatible with etcd's clients and lock service. Each contender creates the key NAME/LEASE, and
// the one with the oldest key holds the lock. A waiter keeps its place when members fail.

#ifndef LOCKSTEP_NET_CLIENT_LOCK_H_
#define LOCKSTEP_NET_CLIENT_LOCK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/types.h"
#include "net/client.h"
#include "net/client/lease_keeper.h"
#include "net/error.h"

namespace lockstep::net {

struct LockOptions {
  // How long the lock stays held after its holder has vanished.
  std::int64_t ttl_seconds = 10;
  // The maximum wait in the queue, counted from the grant of the lease. Acquire() then fails with kDeadline.
  std::optional<Duration> wait = {};
  std::string value = {};  // stored in the lock's key
  // Acquire() gives up once this returns true.
  std::function<bool()> cancelled = nullptr;
  // Called if the lease or the key is lost during the wait, before Acquire() queues again.
  std::function<void(const Error& why)> on_requeue = nullptr;
};

// A lock that was acquired. Thread-safe.
class Lock {
 public:
  // Waits for the lock, with a lease of its own. The outcome is never unknown: a key that cannot be
  // removed after a failure expires with that lease. `client` must outlive the lock.
  static Outcome<std::unique_ptr<Lock>> Acquire(Client* client, const std::string& name,
                                                const LockOptions& options = {});

  // Releases the lock, unless it was released or lost.
  ~Lock();
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

  const std::string& key() const { return key_; }
  std::int64_t create_revision() const { return create_revision_; }
  // A revision at which the lock was held: greater than that of every earlier holder. Other systems
  // should refuse requests with a lower token than they have seen.
  std::int64_t fencing_token() const { return fencing_token_; }
  // A comparison that holds for as long as the lock is held: it fences writes to the cluster itself.
  etcdserverpb::Compare IsHeld() const;
  // Work under the lock must finish before lease().expiry(), and must stop once lease().lost().
  const LeaseKeeper& lease() const { return *lease_; }

  // Revokes the lease. Returns false if the lease no longer existed.
  Outcome<bool> Release(CallOptions options = {});

 private:
  // The conditions under which Acquire() stops waiting.
  struct StopConditions {
    std::function<bool()> is_cancelled;  // stops immediately
    std::function<bool()> is_late;       // stops unless the lock is free
  };

  Lock(Client* client, std::string name, std::unique_ptr<LeaseKeeper> lease);

  // Each returns nullopt on success.
  std::optional<Error> Enqueue(const std::string& value, const StopConditions& stop);
  std::optional<Error> AwaitTurn(const StopConditions& stop);
  void AwaitDeletion(const std::string& key, std::int64_t after, const StopConditions& stop);
  // Executes the transaction, and retries after all but permanent errors.
  Outcome<etcdserverpb::TxnResponse> Persist(const etcdserverpb::TxnRequest& request,
                                             const StopConditions& stop);

  Client& client_;
  const std::string name_;
  const std::unique_ptr<LeaseKeeper> lease_;
  const std::string key_;
  std::int64_t create_revision_ = 0;
  std::int64_t fencing_token_ = 0;
};

// Returns the request that reads a lock's holder: the oldest key of its queue, if any.
etcdserverpb::RangeRequest HolderRequest(const std::string& name);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_LOCK_H_
