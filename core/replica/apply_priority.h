// Decides when a follower's reads yield to applying.
//
// At a leader, reads slow the writers down, because a write keeps its share until it is applied. A quorum does not wait
// for a busy follower, though. If that gave applying only an equal slice, it would fall behind without limit, and its
// own writes and linearizable reads would wait for the whole backlog.

#ifndef LOCKSTEP_CORE_REPLICA_APPLY_PRIORITY_H_
#define LOCKSTEP_CORE_REPLICA_APPLY_PRIORITY_H_

#include <cstdint>

#include "core/raft/node.h"
#include "core/replica/lag_tracker.h"
#include "core/types.h"

namespace lockstep {

class ApplyPriority {
 public:
  explicit ApplyPriority(std::uint64_t slice_units) : slice_units_(slice_units) {}

  // Ends a step in which applying has taken `units`. Returns whether reads get new slices. They always do unless the
  // follower is late by a heartbeat interval, and `can_apply` more at once.
  bool EndStep(const raft::Node& node, Index applied, std::uint64_t units, bool can_apply) {
    lag_.Update(applied, node.appliable_index(), node.now(), node.config().heartbeat_interval);
    units_ += units;
    const bool is_late = node.role() != raft::Role::kLeader && lag_.IsBehind(node.now());
    if (is_late && can_apply && units_ / kSlicesPerTurn < slice_units_) {
      return false;
    }
    units_ = 0;
    return true;
  }

 private:
  // Short and long reads have a slice each, so applying gets at least four fifths of what the three use.
  static constexpr std::uint64_t kSlicesPerTurn = 8;

  std::uint64_t slice_units_;
  Lag lag_;
  std::uint64_t units_ = 0;  // of applying, since reads got their slices
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_APPLY_PRIORITY_H_
