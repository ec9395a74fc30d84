// Finds fewer faults with which a command fails for the same cause. Unlike a plan, a command may fail only sometimes, so
// each set of faults gets several runs.

#ifndef LOCKSTEP_SIM_SHELL_FAULT_SHRINKER_H_
#define LOCKSTEP_SIM_SHELL_FAULT_SHRINKER_H_

#include <optional>
#include <vector>

#include "sim/shell/command_runner.h"

namespace lockstep::sim {

struct ShrunkFaults {
  std::vector<Fault> faults;
  std::optional<LiveResult>
      failed_run;  // with these faults; none if the failure has never repeated
  int runs = 0;    // that measured how often they fail, after they were chosen
  int failures = 0;
  int starved = 0;          // further runs, which count neither way
  bool is_complete = true;  // false if the time was up
};

// `failure` is that of a run with `faults` and `schedule`. If it has a hint, so has the result.
ShrunkFaults ShrinkFaults(const CommandRunner& runner, const std::vector<Fault>& faults,
                          std::uint64_t schedule, const Failure& failure, Duration time);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_FAULT_SHRINKER_H_
