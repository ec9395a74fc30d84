// Narrows down, by its arguments and its result, whom a system call may wake. Each such thread costs the tracer a look.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_CALL_EFFECTS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_CALL_EFFECTS_H_

#include <sys/stat.h>

#include <cstdint>

#include "sim/shell/clock/quiescence.h"
#include "sim/shell/clock/thread.h"

namespace lockstep::sim {

class CallEffects {
 public:
  // REQUIRES: `quiescence` outlives this.
  CallEffects(Quiescence& quiescence, pid_t root) : quiescence_(quiescence), root_(root) {}

  // Describes the thread's new call in its fields. Returns the file that the call reads, writes or closes.
  struct stat Classify(TracedThread& thread);
  // These record the wakes of a call that the kernel begins, and has ended.
  void Enter(const TracedThread& thread);
  void Leave(const TracedThread& thread, std::int64_t result);

 private:
  // Whether no thread can be waiting for this file to be opened or closed.
  bool IsUnwatched(const struct stat& file) const;

  Quiescence& quiescence_;
  const pid_t root_;
  bool has_locks_or_watches_ = false;  // of files, ever
};

// Whether several descriptors may become ready when the thread continues, with its call or with `signal`.
bool MayReadySeveral(const TracedThread& thread, int signal);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_CALL_EFFECTS_H_
