// Chooses from a seed which thread runs next, when only one may run at a time.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_SCHEDULE_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_SCHEDULE_H_

#include <cstdint>

#include "core/random.h"
#include "core/types.h"
#include "sim/shell/clock/thread.h"

namespace lockstep::sim {

// The simulator's own threads run first, and draw no random number. A thread of the command runs until it waits, or is
// preempted after a call. It may then be delayed for some milliseconds, as on a busy machine.
class Schedule {
 public:
  // Seed 0 neither preempts nor delays.
  explicit Schedule(std::uint64_t seed);

  // Must be called when a thread of the command becomes ready. With `must_yield`, it goes after the others.
  void OnReady(TracedThread& thread, Instant now, bool must_yield);
  // Returns how long after its deadline a wait of the command ends.
  Duration Lateness();
  // Returns null if no thread is ready at `now`.
  TracedThread* Next(TracedThreads& threads, Instant now);

 private:
  bool Happens(std::uint64_t one_in) { return one_in != 0 && random_.Chance(1, one_in); }

  Random random_;
  std::uint64_t preemption_one_in_ = 0;  // 0: never
  std::uint64_t delay_one_in_ = 0;
  Duration lateness_max_;
  pid_t current_ = 0;
  pid_t yielding_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_SCHEDULE_H_
