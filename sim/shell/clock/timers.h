// The timers of traced processes, on the virtual clock: alarm(), setitimer(), timer_create() and timerfd_create().

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TIMERS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TIMERS_H_

#include <csignal>
#include <cstdint>
#include <map>
#include <tuple>

#include "core/types.h"
#include "sim/shell/clock/shared_clock.h"
#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

class Timers {
 public:
  explicit Timers(const SharedClock& clock) : clock_(clock) {}

  // May also change the call that the kernel gets.
  Answer Enter(const Tracee& tracee, const SystemCall& call);
  void Leave(const Tracee& tracee, const SystemCall& call, std::int64_t result);
  void OnExec(pid_t process);
  void OnExit(pid_t process);

  Instant next_deadline() const;
  // Sends the signal of the earliest timer, or makes its descriptor readable. REQUIRES: it is due.
  void FireNext();

 private:
  enum class Kind : std::uint8_t { kAlarm, kPosix, kDescriptor };
  // A timerfd is really an eventfd, whose ID the kernel reports. Processes may share it, so its `process` is 0.
  struct Key {
    Kind kind;
    pid_t process;
    int id = 0;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct Setting {
    Duration value;  // 0: disarmed
    Duration interval;
  };
  struct Timer {
    clockid_t clock = CLOCK_MONOTONIC;
    sigevent event = {};
    pid_t holder = 0;  // the process that has last set a timerfd, and its descriptor
    int descriptor = -1;
    Instant deadline = Instant::Never();
    Duration interval = {};
    Instant not_before = {};  // limits the rate of a timer with a tiny interval
  };

  Timer& AlarmOf(pid_t process);
  Timer* Find(const Tracee& tracee, const SystemCall& call);
  Setting Get(const Timer& timer) const;
  void Set(Timer& timer, Setting setting, bool is_absolute) const;
  // Handles a call that has the addresses of an itimerval or an itimerspec. Either may be 0.
  template <class Value>
  std::int64_t Exchange(const Tracee& tracee, Timer& timer, Word wanted, Word old,
                        bool is_absolute);
  static Instant WakeTime(const Timer& timer);

  const SharedClock& clock_;
  std::map<Key, Timer> timers_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TIMERS_H_
