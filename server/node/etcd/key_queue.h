// Queues that clients stand in, as etcd's programs for locks and elections make them: each has a key
// NAME/LEASE, with its lease in hexadecimal digits, and the oldest key is whose turn it is. Clients that
// make these keys themselves stand in the same queues.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KEY_QUEUE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KEY_QUEUE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/types.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

// The keys of all who stand in a queue.
kv::KeyRange QueueKeys(const std::string& name);
// Finds the one whose turn it is.
kv::Range OldestOf(const std::string& name);

// Deletes a key if it is the one that was made at `created`.
kv::Transact LeaveQueue(const std::string& key, Revision created);

// A call that stands in a queue until it is its turn. If it ends before, its key goes.
class QueueCall : public ConcurrencyCall {
 public:
  using ConcurrencyCall::ConcurrencyCall;
  ~QueueCall() override;

 protected:
  // A lease of 0 stands for one of a minute that nobody renews. Who stands there already with this lease
  // keeps the place, and the value too, unless `sets_value`.
  void Enter(std::string name, std::int64_t lease, std::string value, bool sets_value);

  // It is this call's turn, and the store's revision is `now`. To be answered at once.
  virtual void OnTurn(Revision now) = 0;
  // The key went while the call was waiting, with its lease or otherwise.
  virtual absl::Status PlaceLost() const = 0;

  const std::string& name() const { return name_; }
  const std::string& key() const { return key_; }
  std::int64_t lease() const { return lease_; }
  Revision created() const { return created_; }

 private:
  void MakeKey(std::string value, bool sets_value);
  void Look();
  void TakeTurn(Revision now);

  std::string name_;
  std::int64_t lease_ = 0;
  std::string key_;
  Revision created_;  // 0: there is no key yet
  bool had_turn_ = false;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KEY_QUEUE_H_
