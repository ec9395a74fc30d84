// Decides when a learner can become a voter without delaying commits (Ongaro 2014, §4.2.1).
//
// A learner catches up in rounds. A round ends when the learner has all entries that the leader had at its start.

#ifndef LOCKSTEP_CORE_RAFT_LEARNER_TRACKER_H_
#define LOCKSTEP_CORE_RAFT_LEARNER_TRACKER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "core/raft/membership.h"
#include "core/raft/membership_change.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

// Part of a leader's state. `node` is that leader, and `round` the number of its latest round of heartbeats.
class LearnerTracker {
 public:
  // Tracks exactly the learners of the latest configuration. Those that stay keep their rounds.
  void Update(const Node& node, std::uint64_t round);

  // Whether `learner` responds, and lacks no entry that is older than two election timeouts.
  bool IsReady(const Node& node, NodeId learner) const;

  // Returns "" if all learners that `change` promotes are ready, else an error.
  std::string CheckPromotions(const Node& node, const MembershipChange& change) const;
  // Counts finished rounds. Returns the configuration that promotes the first learner that is ready and marked for
  // automatic promotion, if there is one.
  std::optional<Membership> NextPromotion(const Node& node, std::uint64_t round);

  // Writes the state for the model checker.
  void Serialize(StateSink& sink) const;

 private:
  struct CatchUp {
    Index target;                       // the leader's last index when the round began
    std::uint64_t heartbeat_round = 0;  // must be acknowledged before the catch-up round ends
    Instant since;
    std::uint64_t fast_rounds = 0;  // consecutive rounds of at most an election timeout
  };

  std::map<NodeId, CatchUp> learners_;
};

// Returns "" if a majority of the voters of `membership` has recently responded to the leader `node`, else an error.
std::string LacksLiveQuorum(const Node& node, const Membership& membership);

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_LEARNER_TRACKER_H_
