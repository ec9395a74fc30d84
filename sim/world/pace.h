// A follower gets what its link carries: while a leader has entries for it that have not left, the
// link is not idle for most of the time. Only where links carry so much in a second: elsewhere what
// is sent has left.

#ifndef LOCKSTEP_SIM_WORLD_PACE_H_
#define LOCKSTEP_SIM_WORLD_PACE_H_

#include <cstdint>
#include <vector>

#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

class World;

class Pace {
 public:
  // To be called after each event. Throws Violation if entries have waited for many round trips,
  // and the link was idle for more than half of that time.
  void Look(const World& world);

 private:
  // Since when a follower has waited for entries without a pause.
  struct Wait {
    bool waits = false;
    SimTime since;
    SimTime seen;        // last
    SimTime busy_until;  // as it was then
    Duration idle;
    std::uint32_t life = 0;
    std::uint64_t changes = 0;  // of the link, both ways
  };

  NodeId leader_;
  Term term_;
  std::vector<Wait> waits_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PACE_H_
