// Changes a system call at its beginning and at its end, so that it follows the virtual clock.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_INTERCEPTOR_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_INTERCEPTOR_H_

#include <cstdint>

#include "sim/shell/clock/call_effects.h"
#include "sim/shell/clock/outside_peers.h"
#include "sim/shell/clock/schedule.h"
#include "sim/shell/clock/sockets.h"
#include "sim/shell/clock/thread.h"
#include "sim/shell/clock/timers.h"
#include "sim/shell/clock/virtual_machine.h"

namespace lockstep::sim {

// Neither function resumes the thread.
struct Interceptor {
  // Returns a result if the tracer need not see the end of the call. That of a quiet call is always 0.
  Answer Enter(TracedThread& thread) const;
  // Returns the result that the thread gets.
  std::int64_t Leave(TracedThread& thread) const;

  const SharedClock& clock;
  VirtualMachine& machine;
  Timers& timers;
  Sockets& sockets;
  OutsidePeers& peers;
  CallEffects& effects;
  Schedule* schedule;  // may be null
  bool needs_all_results;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_INTERCEPTOR_H_
