// Decides what happens when threads make no progress: they poll, compute without a system call, or wait for each other.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_STALLS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_STALLS_H_

#include <string>

#include "core/types.h"
#include "sim/shell/clock/thread.h"

namespace lockstep::sim {

// Returns the virtual time that one more poll without a result takes. It grows while all threads that can run only poll.
Duration TimeOfPoll(const TracedThreads& threads);

// Returns the processor time that a thread has used since the last call of this function, if it has made no system call
// for at least `threshold` of it. Sets `*spinner` to that thread.
Duration MeasureSpinning(TracedThreads& threads, Duration threshold, const TracedThread** spinner);

// Returns what the command's threads wait for, if neither time nor the cluster can wake any of them. Otherwise returns "".
std::string DescribeDeadlock(const TracedThreads& threads);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_STALLS_H_
