// Decides what happens when threads make no progress: they poll, compute without a system call, or wait for each other.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_STALLS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_STALLS_H_

#include <string>

#include "core/types.h"
#include "sim/shell/clock/thread.h"

namespace lockstep::sim {

// The virtual time of the command's system calls. A loop that retries without a pause would otherwise take far longer than
// in real time to outlast a fault. So a command that is hardly ever idle gets a slower machine.
class CallTime {
 public:
  // Returns the time of one more call. A quiet one, such as stat(), is no sign of such a loop.
  Duration Count(bool is_quiet);
  void CountIdle(Duration duration);

 private:
  std::int64_t calls_ = 0;  // that no idle time has made up for
};

// Returns the virtual time that one more poll without a result takes. It grows while all threads that can run only poll.
Duration TimeOfPoll(const TracedThreads& threads);

// Returns the processor time that a thread has used since the last call of this function, if it has made no system call
// for at least `threshold` of it. Sets `*spinner` to that thread.
Duration MeasureSpinning(TracedThreads& threads, Duration threshold, const TracedThread** spinner);

// Returns what the command's threads wait for, if neither time nor the cluster can wake any of them. Otherwise returns "".
std::string DescribeDeadlock(const TracedThreads& threads);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_STALLS_H_
