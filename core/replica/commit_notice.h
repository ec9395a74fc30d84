// Followers learn of a commit from the next append. An idle leader sends none, so it notifies them after a delay.
// Otherwise their serializable reads would lag by a heartbeat interval. If commits are rare, the delay would save no
// message and cost a timer, so the leader notifies at once.

#ifndef LOCKSTEP_CORE_REPLICA_COMMIT_NOTICE_H_
#define LOCKSTEP_CORE_REPLICA_COMMIT_NOTICE_H_

#include <utility>

#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

class CommitNotice {
 public:
  // `delay` is ReplicaConfig::commit_notice_delay; 0 disables the notices.
  explicit CommitNotice(Duration delay) : delay_(delay) {}

  // Must be called after each input.
  void SendIfDue(raft::Node& node) {
    if (delay_ == Duration() || node.role() != raft::Role::kLeader) {
      due_ = Instant::Never();
    } else if (committed_ != node.commit_index()) {
      committed_ = node.commit_index();
      const bool has_peers = node.membership().membership.members.size() > 1;
      const bool is_rare = node.now() >= std::exchange(committed_at_, node.now()) + delay_ * 5;
      due_ = has_peers ? node.now() + (is_rare ? Duration() : delay_) : Instant::Never();
    }
    if (node.now() >= due_) {
      due_ = Instant::Never();
      if (committed_ == node.log().last_index()) {  // else another commit follows
        node.SendCommitIndex();
      }
    }
  }

  Instant next_deadline() const { return due_; }

 private:
  Duration delay_;
  Index committed_;
  Instant committed_at_;
  Instant due_ = Instant::Never();
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_COMMIT_NOTICE_H_
