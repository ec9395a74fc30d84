// Answers what traced threads ask about their machine: its time, its processors and its random numbers.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_VIRTUAL_MACHINE_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_VIRTUAL_MACHINE_H_

#include <cstdint>
#include <optional>

#include "core/random.h"
#include "sim/shell/clock/shared_clock.h"
#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

// The machine has one processor.
class VirtualMachine {
 public:
  // With a `seed`, random numbers come from it, and each process has used the processor for all of the virtual time.
  VirtualMachine(SharedClock& clock, std::optional<std::uint64_t> seed);

  // `file` is the one that the call reads, if any.
  Answer Enter(const Tracee& tracee, const SystemCall& call, const struct stat& file);
  void OnExec(const Tracee& tracee);
  // Returns false unless the thread's SIGSEGV is due to an instruction that reads the time-stamp counter.
  bool EmulateTimeStampCounter(const Tracee& tracee);

 private:
  std::int64_t FillRandom(const Tracee& tracee, Word address, Word size);
  Answer EnterWithSeed(const Tracee& tracee, const SystemCall& call, const struct stat& file);
  Duration Reading(clockid_t id);

  SharedClock& clock_;
  std::optional<Random> random_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_VIRTUAL_MACHINE_H_
