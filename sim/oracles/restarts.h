// A restarted node never serves an older state than it had applied: it answers no read and no watch,
// and its status, which hashes and health checks rely on, says that it is replaying.

#ifndef LOCKSTEP_SIM_ORACLES_RESTARTS_H_
#define LOCKSTEP_SIM_ORACLES_RESTARTS_H_

#include "core/replica.h"
#include "core/types.h"

namespace lockstep::sim {

// Checks one node.
class Restarts {
 public:
  // The node's disk has lost data, so it cannot know what it had applied.
  void Forget() { applied_ = {}; }

  // Throws Violation if `effects`, or the status, present an older state as the node's data.
  void Stepped(const Replica& replica, const Effects& effects);

 private:
  Index applied_;  // the highest of all its processes
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_RESTARTS_H_
