// Decides whether the leader counts as alive, and when to start an election before the election timeout: after a
// refused connection (Config::fast_failover) or a restart (Config::early_election).
//
// Both begin with a pre-vote, which voters ignore while they hear a leader. A refused connection alone changes no vote:
// the leader must also have missed a heartbeat, and its next message cancels the suspicion. A node with lease_reads has
// promised to wait for the whole timeout, and does.

#ifndef LOCKSTEP_CORE_RAFT_FAILURE_DETECTOR_H_
#define LOCKSTEP_CORE_RAFT_FAILURE_DETECTOR_H_

#include <optional>

#include "core/raft/state_sink.h"
#include "core/random.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

// Decides only; `node`, its owner, runs the election timer.
class FailureDetector {
 public:
  // Records a message from the leader of any term. 0 stands for an unknown leader from before a restart.
  void HeardFrom(NodeId leader, Instant now) { heard_ = Heard{.leader = leader, .at = now}; }
  // Returns the leader that was last heard from, if it still counts as alive.
  std::optional<NodeId> LiveLeader(const Node& node) const;

  // These two may start a period of early pre-votes. They return the time of the first one, or Never().
  Instant ConnectionRefused(const Node& node, NodeId peer, Random& random);
  Instant Restarted(const Node& node, Random& random);
  // Returns a time shortly after `from`, or Never() if `from` is not in such a period.
  Instant NextEarlyPreVote(const Node& node, Instant from, Random& random) const;
  void CancelEarlyPreVotes() { early_pre_votes_until_.reset(); }

  // Writes the state for the model checker.
  void Serialize(const Node& node, StateSink& sink) const;

 private:
  struct Heard {
    NodeId leader;
    Instant at;
    bool refuses = false;  // it has refused a connection since then
  };

  std::optional<Heard> heard_;
  std::optional<Instant> early_pre_votes_until_;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_FAILURE_DETECTOR_H_
