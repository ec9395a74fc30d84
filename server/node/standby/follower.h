// The leader of a standby: it copies the source's revisions, polls what no watch reports, and takes over.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_FOLLOWER_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_FOLLOWER_H_

#include <atomic>
#include <memory>

#include "absl/status/status.h"
#include "server/node/standby/worker.h"

namespace lockstep::server::standby {

class Follower final : public Worker {
 public:
  Follower(const Local& local, const Link& link);
  ~Follower() override { is_stopping_ = true; }

  absl::Status CheckSwitchover(const Local& local) override;
  absl::Status Switchover(const Local& local, Duration fence_timeout) override;

 private:
  absl::StatusOr<Instant> Poll(const Local& local) override;
  absl::StatusOr<Instant> Poll(const Member& source, Instant began);
  void ReplicateUntilStopped(Remote remote);
  // Starts to copy the users if they differ. Returns the error of the last copy.
  absl::Status CopyUsersIfChanged(const Member& source, const RemoteState& theirs,
                                  const LocalState& ours);
  absl::Status Prepare(Member& source, const LocalState& state);
  absl::Status FenceAndTakeOver(Member source, LocalState state);

  std::atomic<bool> is_stopping_ = false;
  const Local local_;
  LeaseList known_leases_;
  Instant next_lease_poll_;
  std::atomic<bool> is_copying_users_ = false;
  absl::Status users_result_;  // owned by users_task_ while is_copying_users_
  absl::Status users_error_;
  Duration users_pause_;
  Instant next_users_copy_;
  // The source's users cannot be copied. Then no keys are, since the wrong clients could read them here.
  std::atomic<bool> has_stale_users_ = false;
  // Declared last, because they use the other members.
  std::unique_ptr<net::Task> users_task_;
  std::unique_ptr<net::Task> replicator_;
};

// Makes sure that the last switchover cannot finish, and lifts its fence. Fails if it has finished.
absl::Status UndoTakeOver(const Local& local);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_FOLLOWER_H_
