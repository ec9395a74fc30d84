// No client of a follower waits for a heartbeat: a follower that holds requests asks for word of
// commits, and its leader tells it in the step in which it commits. An idle leader tells all followers.

#ifndef LOCKSTEP_SIM_ORACLES_COMMIT_NEWS_H_
#define LOCKSTEP_SIM_ORACLES_COMMIT_NEWS_H_

#include <map>

#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/types.h"

namespace lockstep::sim {

// Checks one node.
class CommitNews {
 public:
  // `node` has handled a member's message of its own term.
  void Heard(const raft::Node& node, const raft::Message& message);
  // Throws Violation if the message should ask for word of commits, and does not.
  void Sends(const Replica& replica, const raft::Message& message);
  // `node` has sent all that a step has brought. Throws Violation if a follower waits in vain.
  void Rested(const raft::Node& node, Duration notice_delay);

 private:
  struct Follower {
    Index awaited;
    Index told;
  };
  Follower& FollowerIn(Term term, NodeId id);

  Term term_;  // the last one that the node has led
  Index committed_;
  Instant committed_at_;
  std::map<NodeId, Follower> followers_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_COMMIT_NEWS_H_
