// A system call that waits with a timeout. The kernel gets it without one, and the tracer interrupts it when the virtual
// clock reaches the deadline.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TIMED_WAIT_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TIMED_WAIT_H_

#include <cstdint>
#include <optional>

#include "core/types.h"
#include "sim/shell/clock/shared_clock.h"
#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

struct TimedWait {
  // Returns nullopt unless `call` has a valid timeout among its arguments.
  static std::optional<TimedWait> Of(const Tracee& tracee, const SystemCall& call,
                                     const SharedClock& clock);

  // Gives the thread the result that the original call would have had, and returns it. `result` is the kernel's.
  // REQUIRES: the thread has stopped at the end of `endless`.
  std::int64_t Finish(const Tracee& tracee, const SystemCall& original, std::int64_t result,
                      Instant now) const;

  SystemCall endless;
  Instant deadline;
  std::int64_t timeout_result = 0;
  bool only_polls = false;  // the timeout is zero, so the original call can run
  bool has_expired = false;
};

// The result with which the kernel repeats a call, unless a signal handler runs first (ERESTARTNOHAND).
inline constexpr std::int64_t kRestartsCall = -514;

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TIMED_WAIT_H_
