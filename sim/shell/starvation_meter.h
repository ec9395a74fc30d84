// Measures how long the host keeps a run in real time from a processor. A program whose timers keep running meanwhile may
// fail through no fault of its own.

#ifndef LOCKSTEP_SIM_SHELL_STARVATION_METER_H_
#define LOCKSTEP_SIM_SHELL_STARVATION_METER_H_

#include <sys/types.h>

#include <map>
#include <string>

#include "core/types.h"
#include "sim/hunt/stopwatch.h"

namespace lockstep::sim {

class StarvationMeter {
 public:
  // Call it after each sleep of the simulator, with the time by which that has exceeded its timeout. Twice a second at
  // most, it also reads how long the threads of this process and of its descendants have waited on a run queue.
  void RecordWakeUp(Duration lateness);
  // Returns a warning if the run has been starved so far, or else "".
  std::string Warning() const;

 private:
  // Returns the longest wait of a thread since the last call.
  Duration SampleWaits();

  Stopwatch watch_;
  Duration next_sample_;
  std::map<pid_t, Duration> waits_;  // the total of each thread at the last sample
  Duration delay_;                   // the sum of each sample's longest wait
  Duration lateness_max_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_STARVATION_METER_H_
