// Tracks which members keep up with the log. Only the status reports this; the protocol does not depend on it.

#ifndef LOCKSTEP_CORE_REPLICA_LAG_TRACKER_H_
#define LOCKSTEP_CORE_REPLICA_LAG_TRACKER_H_

#include <map>
#include <optional>

#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

// Measures in rounds how one index follows another. A round ends when it reaches what was wanted at the round's start,
// so the result does not depend on the write rate.
class Lag {
 public:
  explicit Lag(bool is_behind = false) : is_behind_(is_behind) {}

  // A round that starts now may take `limit`.
  void Update(Index reached, Index wanted, Instant now, Duration limit);

  // Whether the current round or the previous one has exceeded its limit. False once nothing more is wanted.
  bool IsBehind(Instant now) const { return is_behind_ || (round_ && now >= round_->deadline); }

 private:
  struct Round {
    Index target;
    Instant deadline;
  };

  bool is_behind_;
  std::optional<Round> round_;
};

class LagTracker {
 public:
  // Must be called after each step.
  void Update(const raft::Node& node, Index applied);

  // Whether this member is late in applying entries. A follower also lags until it has first caught up with its leader,
  // so that a restart does not make it look healthy.
  bool IsLagging(Instant now) const { return own_.IsBehind(now); }
  // On a leader: whether `peer` is late in storing entries.
  bool IsLagging(NodeId peer, Instant now) const;

 private:
  Term term_;
  NodeId leader_;
  Lag own_{/*is_behind=*/true};
  std::map<NodeId, Lag> peers_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_LAG_TRACKER_H_
