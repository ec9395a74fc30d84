// Tracks the part of a run in which more than safety is checked.

#ifndef LOCKSTEP_SIM_BASE_PHASES_H_
#define LOCKSTEP_SIM_BASE_PHASES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "core/random.h"
#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

// The liveness phase is the part of a run in which a healthy quorum must make progress (docs/simulator/model.md). This
// class gives clients the nodes to call, and decides which requests must succeed in time.
class LivenessPhase {
 public:
  explicit LivenessPhase(std::size_t nodes) {
    for (std::uint64_t id = 1; id <= nodes; ++id) {
      targets_.push_back({id});
    }
  }

  // Sets the nodes that clients call. REQUIRES: `nodes` is not empty.
  void SetTargets(std::vector<NodeId> nodes) { targets_ = std::move(nodes); }
  const std::vector<NodeId>& targets() const { return targets_; }
  bool IsTarget(NodeId node) const { return std::ranges::find(targets_, node) != targets_.end(); }
  NodeId DrawTarget(Random& random) const { return targets_[random.Below(targets_.size())]; }

  // Unless `is_strict`, the phase covers no request. REQUIRES: the targets are the healthy members.
  void Begin(SimTime now, bool is_strict) {
    began_ = now;
    is_strict_ = is_strict;
  }
  void End() { began_ = SimTime::Never(); }
  bool is_active() const { return began_ != SimTime::Never(); }

  // Whether the phase has lasted since `time`.
  bool Covers(SimTime time) const { return is_strict_ && began_ <= time; }

 private:
  std::vector<NodeId> targets_;
  SimTime began_ = SimTime::Never();
  bool is_strict_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_PHASES_H_
