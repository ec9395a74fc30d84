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

  // REQUIRES: the targets are the healthy members.
  void Begin(SimTime now) { covers_from_ = now; }
  // Requests that begin before `time` need not succeed. REQUIRES: is_active().
  void ExcuseUntil(SimTime time) { covers_from_ = time; }
  void End() { covers_from_ = SimTime::Never(); }
  bool is_active() const { return covers_from_ != SimTime::Never(); }

  // Whether a request that began at `time` must succeed.
  bool Covers(SimTime time) const { return covers_from_ <= time; }

 private:
  std::vector<NodeId> targets_;
  SimTime covers_from_ = SimTime::Never();
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_PHASES_H_
