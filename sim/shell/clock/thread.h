// What the tracer records about one thread.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_THREAD_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_THREAD_H_

#include <cstdint>
#include <list>
#include <optional>

#include "core/types.h"
#include "sim/shell/clock/system_calls.h"
#include "sim/shell/clock/timed_wait.h"
#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

struct TracedThread {
  enum class State : std::uint8_t {
    kBusy,     // it will stop or exit without waiting for another thread
    kInCall,   // it may be asleep
    kReady,    // it is stopped until its turn comes
    kStopped,  // by SIGSTOP
  };

  bool waits_for_futex() const { return futex.has_value(); }
  // When it is to be woken or resumed.
  Instant deadline() const {
    return state == State::kReady                                  ? delayed_until
           : state == State::kInCall && wait && !wait->has_expired ? wait->deadline
                                                                   : Instant::Never();
  }

  Tracee tracee;
  bool is_command = false;
  State state = State::kBusy;
  // The kernel's state of this thread may differ from the last one seen.
  bool is_unsure = false;
  // It has become ready, but the schedule does not know that yet. `result` is set if a call has ended.
  struct Arrival {
    std::optional<std::int64_t> result;
  };
  std::optional<Arrival> arrival = {};

  // ---- Of the latest traced call

  SystemCall call = {};
  CallTraits traits = {};
  bool is_in_call = false;  // its end is still to be reported
  ino_t socket = 0;         // that it reads or writes
  std::optional<TimedWait> wait = {};
  struct Futex {
    Word address;  // 0: any
    bool is_private;
  };
  std::optional<Futex> futex = {};
  bool only_polls = false;
  bool waits_outside = false;  // for the reader of the root's output
  bool has_vforked = false;
  bool has_executed = false;
  std::optional<Instant> restarted_deadline = {};  // for the kernel's repetition of the call

  // ---- Of its use of the processor

  Instant delayed_until = {};
  std::uint64_t polls = 0;  // in a row, without a result
  std::uint64_t calls = 0;
  struct Sample {
    std::uint64_t calls = 0;
    Duration processor_time;
    Duration without_calls;  // of processor time
  };
  std::optional<Sample> sample = {};
};

// In the order of their creation.
using TracedThreads = std::list<TracedThread>;

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_THREAD_H_
