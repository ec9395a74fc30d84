// Measures whether the machine has capacity for more runs. Those of an external program mostly wait, so many fit on a processor.

#ifndef LOCKSTEP_SIM_HUNT_SPARE_CAPACITY_H_
#define LOCKSTEP_SIM_HUNT_SPARE_CAPACITY_H_

#include <cstdint>
#include <filesystem>

#include "sim/hunt/stopwatch.h"

namespace lockstep::sim {

struct MachineLoad {
  // Reads /proc and /sys under `root`. What cannot be read counts as unlimited, except for the processors.
  static MachineLoad Read(const std::filesystem::path& root = "/");

  // Totals, of the processors that this process may use.
  std::uint64_t processors = 0;
  std::uint64_t idle_ticks = 0;
  std::uint64_t all_ticks = 0;
  std::uint64_t throttled_periods = 0;  // in which the container has used up its quota
  bool has_memory = true;  // a quarter is free, of the machine's and of the container's
};

// Returns the number of runs that may begin, after an interval with these loads at its ends.
unsigned RunsThatFit(const MachineLoad& before, const MachineLoad& after);

class SpareCapacity {
 public:
  // Call it regularly.
  void Measure();
  bool available() const { return runs_ > 0; }
  // Call it when a run begins.
  void Take() { runs_ -= available() ? 1 : 0; }

 private:
  MachineLoad last_ = MachineLoad::Read();
  Stopwatch since_last_;
  unsigned runs_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SPARE_CAPACITY_H_
