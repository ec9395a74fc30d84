// Tracks how long a run has been free of faults. Checks for wasted work or memory apply only in such a period.

#ifndef LOCKSTEP_SIM_BASE_FAULT_FREE_PERIOD_H_
#define LOCKSTEP_SIM_BASE_FAULT_FREE_PERIOD_H_

#include <algorithm>

#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

class FaultFreePeriod {
 public:
  // Mark the start and the end of a lasting disturbance: a fault or an operator's request. Calls nest.
  void BeginDisturbance() { ++active_; }
  void EndDisturbance(SimTime now) {
    --active_;
    Disturbed(now);
  }
  // Records a brief disturbance, such as a lost or late message, whose effect is over at `until`.
  void Disturbed(SimTime until) { since_ = std::max(since_, until); }

  // Whether there has been no disturbance for `time`.
  bool HasLasted(Duration time, SimTime now) const { return active_ == 0 && now >= since_ + time; }

 private:
  int active_ = 0;
  SimTime since_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_FAULT_FREE_PERIOD_H_
