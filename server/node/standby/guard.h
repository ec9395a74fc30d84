// The leader of an active cluster keeps each predecessor fenced, and reports it if it cannot.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_GUARD_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_GUARD_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "server/node/standby/held_leases.h"
#include "server/node/standby/predecessors.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// Runs in a task of its own. It acts only while the standby state is the one that it was made for.
class Guard {
 public:
  // `local` lasts as long as the term.
  Guard(const Local& local, const LocalState& state, Predecessor predecessor);
  ~Guard();
  Guard(const Guard&) = delete;
  Guard& operator=(const Guard&) = delete;

 private:
  void Run();
  // Succeeds if the predecessor accepts no writes of clients. Returns whether the next call should follow immediately.
  absl::StatusOr<bool> Poll();
  absl::StatusOr<Member> Connect();
  // Decides about a cluster that responds at a URL. Succeeds if it is the predecessor.
  absl::Status Recognize(const Member& other, const Link& found);
  absl::Status KeepLockstepFenced(const Member& other);
  absl::Status KeepEtcdFenced(const Member& etcd);
  absl::Status NoteFencedIndex(const Member& etcd, std::uint64_t before_checks);
  absl::Status CheckFences(const std::vector<std::uint64_t>& fences) const;
  absl::Status Fence(const Member& other);
  absl::Status CheckRevision(const Member& other);
  // These three change the standby state, and so end this guard.
  absl::Status Retire();
  absl::Status Yield();
  absl::Status Store(kv::ClusterMode mode, const Link& link);

  std::atomic<bool> is_stopping_ = false;
  const Local local_;
  const LocalState state_;
  const Predecessor predecessor_;
  const bool is_replay_target_;
  int next_url_ = 0;
  std::optional<Member> member_;
  // etcd's fence is in force as long as its log ends at this index.
  std::optional<std::uint64_t> fenced_index_;
  HeldLeases held_leases_;
  std::unique_ptr<net::Task> task_;  // declared last, because it uses the other members
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_GUARD_H_
