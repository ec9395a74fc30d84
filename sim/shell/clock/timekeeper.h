// Advances the virtual clock, and wakes the threads and timers whose time has come.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TIMEKEEPER_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TIMEKEEPER_H_

#include <string>

#include "sim/shell/clock/quiescence.h"
#include "sim/shell/clock/shared_clock.h"
#include "sim/shell/clock/stalls.h"
#include "sim/shell/clock/thread_table.h"
#include "sim/shell/clock/timers.h"

namespace lockstep::sim {

class Timekeeper {
 public:
  // With `is_exact`, only one thread may run at a time. REQUIRES: the other arguments outlive this.
  Timekeeper(SharedClock& clock, Timers& timers, ThreadTable& threads, Quiescence& quiescence,
             bool is_exact)
      : clock_(clock),
        timers_(timers),
        threads_(threads),
        quiescence_(quiescence),
        is_exact_(is_exact) {}

  // Lets the time of one call of the command pass. Returns whether that ends the thread's time slice.
  bool CountCall(TracedThread& thread, bool has_result, bool is_quiet);
  // Lets the time pass for which a thread has computed without a call. Throws std::runtime_error if that blocks all others.
  void CountSpinning();

  // Returns false if no thread or timer is due.
  bool WakeOneThatIsDue();
  // Advances the clock to the next deadline, and returns false if there is none. Kills the command instead if it has a
  // deadlock. REQUIRES: all threads are asleep, and none is due.
  bool Jump();

  // What the command waited for, if it has been killed.
  const std::string& deadlock() const { return deadlock_; }

 private:
  void WakeAllThatAreDue();
  bool EndDeadlock();

  SharedClock& clock_;
  Timers& timers_;
  ThreadTable& threads_;
  Quiescence& quiescence_;
  const bool is_exact_;
  CallTime call_time_;
  Instant command_ran_at_ = SharedClock::kStart;
  std::string deadlock_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TIMEKEEPER_H_
