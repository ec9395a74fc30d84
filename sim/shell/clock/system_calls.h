// What the tracer knows about each system call, and the filter that stops threads at them.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_SYSTEM_CALLS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_SYSTEM_CALLS_H_

#include <cstdint>
#include <string>

#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

// The sleeping threads that a call may wake. Each includes those before it.
enum class Wakes : std::uint8_t {
  kNobody,
  kDescriptorWaits,  // all but those that wait for a futex, a child or a time
  kAnybody,
};

// The defaults describe a call about which nothing is known.
struct CallTraits {
  bool may_block = true;
  Wakes wakes = Wakes::kAnybody;
  bool reads = false;  // from the descriptor in argument 0
  bool writes = false;
  bool multiplexes = false;  // it waits for any of several descriptors

  bool is_quiet() const { return !may_block && wakes == Wakes::kNobody; }
};

// Does not consider the arguments, so a futex wakes no thread here.
CallTraits TraitsOf(long number);
std::string NameOfCall(long number);

// Makes this process and its descendants stop at all calls, except those that neither wait, wake a thread, nor depend on
// time. Throws std::system_error. REQUIRES: it is traced with PTRACE_O_TRACESECCOMP.
void InstallFilter(bool has_schedule);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_SYSTEM_CALLS_H_
