// Since when nothing goes wrong: what oracles go by that forbid waste, which is waste only if
// nothing has called for it.

#ifndef LOCKSTEP_SIM_BASE_FAULT_FREE_PERIOD_H_
#define LOCKSTEP_SIM_BASE_FAULT_FREE_PERIOD_H_

#include <algorithm>

#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

class FaultFreePeriod {
 public:
  // Something lasting has begun or ended: a fault, or what operators ask for.
  void Begins() { ++under_way_; }
  void Ends(SimTime now) {
    --under_way_;
    Disturbed(now);
  }
  // Something has gone wrong, and does no more from `until` on: a lost message, a late one.
  void Disturbed(SimTime until) { since_ = std::max(since_, until); }

  // Whether nothing has gone wrong for so long.
  bool HasLasted(Duration time, SimTime now) const {
    return under_way_ == 0 && now >= since_ + time;
  }

 private:
  int under_way_ = 0;
  SimTime since_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_FAULT_FREE_PERIOD_H_
