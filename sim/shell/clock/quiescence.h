// Finds out whether all traced threads are asleep or stopped. The kernel reports no such event, so this reads the states
// of the threads that may have been woken.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_QUIESCENCE_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_QUIESCENCE_H_

#include <cstdint>
#include <functional>
#include <utility>

#include "sim/shell/clock/system_calls.h"
#include "sim/shell/clock/thread.h"

namespace lockstep::sim {

// REQUIRES: the tracer and all threads run on one processor, and the tracer blocks SIGCHLD.
class Quiescence {
 public:
  // `deliver_packets` returns once all packets that have been sent have arrived.
  Quiescence(TracedThreads& threads, std::function<void()> deliver_packets)
      : threads_(threads), deliver_packets_(std::move(deliver_packets)) {}

  // These record that threads may have been woken.
  void MayWake(Wakes wakes);
  void MayWake(TracedThread& thread);
  // For a call of futex() that does not wait. Returns whether it may wake a thread.
  bool MayWakeFutex(const SystemCall& call);
  void MaySendPackets() { has_sent_packets_ = true; }

  // Records that a thread has been resumed or woken, so that Holds() lets it run first.
  void ExpectActivity() { expects_activity_ = true; }

  // `handle_event` handles one pending event of a thread, and returns false if there is none. Returns false if there
  // was one, or if a thread can still run. May wait briefly. REQUIRES: no thread is kBusy.
  bool Holds(const std::function<bool()>& handle_event);

 private:
  void LetOthersRun();

  TracedThreads& threads_;
  const std::function<void()> deliver_packets_;
  bool has_sent_packets_ = false;
  bool has_unsure_ = false;
  bool expects_activity_ = false;
  int attempts_ = 0;  // since the last event
  // On a busy processor, a yield gives whole time slices to other programs. The tracer then sleeps instead.
  std::int64_t sleeps_left_ = 0;
  std::int64_t sleeps_after_slow_yield_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_QUIESCENCE_H_
