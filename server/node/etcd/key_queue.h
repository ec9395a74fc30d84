// The wait queues behind locks and elections, as in etcd's concurrency package. Each waiter owns a key NAME/LEASE, with
// the lease ID in hexadecimal, and the oldest key holds the lock. Clients that create such keys themselves share the
// same queues.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KEY_QUEUE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KEY_QUEUE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/types.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// Returns the range of all keys in queue `name`.
kv::KeyRange QueueKeys(const std::string& name);
// Returns a query for the oldest key in queue `name`.
kv::Range OldestOf(const std::string& name);

// Returns a transaction that deletes `key` if its create revision is `created`.
kv::Transact LeaveQueue(const std::string& key, Revision created);

// A call that waits until its key is the oldest in a queue. If the call ends earlier, the key is deleted.
class QueueCall : public ConcurrencyCall {
 public:
  using ConcurrencyCall::ConcurrencyCall;
  ~QueueCall() override;

 protected:
  // Joins queue `name`. If `lease` is 0, grants a lease of default_lock_ttl that is never renewed. An existing key of
  // this lease keeps its position, and also its value unless `sets_value`.
  void Enter(std::string name, std::int64_t lease, std::string value, bool sets_value);

  // Called when the key is the oldest, at store revision `now`. It must respond immediately.
  virtual void OnAcquired(Revision now) = 0;
  // Returns the error for a key that was deleted while the call waited, as when its lease expired.
  virtual absl::Status KeyLostError() const = 0;

  const std::string& name() const { return name_; }
  const std::string& key() const { return key_; }
  std::int64_t lease() const { return lease_; }
  Revision created() const { return created_; }

 private:
  void CreateKey(std::string value, bool sets_value);
  void CheckPosition();
  void Acquire(Revision now);

  std::string name_;
  std::int64_t lease_ = 0;
  std::string key_;
  Revision created_;  // 0 until the key exists
  bool has_acquired_ = false;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KEY_QUEUE_H_
