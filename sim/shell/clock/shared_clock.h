// The virtual clock. It is in memory that all traced processes share, and their vDSO's symbols point to code that reads it.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_SHARED_CLOCK_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_SHARED_CLOCK_H_

#include <ctime>

#include "core/types.h"
#include "sim/shell/clock/tracee.h"

namespace lockstep::sim {

// The clock that TimeUntilOthersWake() reads. The kernel has none with this ID.
inline constexpr clockid_t kHorizonClock = 0x4c53;

timespec ToTimespec(Duration duration);
timeval ToTimeval(Duration duration);
// These return nullopt for an invalid time, and shorten one of more than a century.
std::optional<Duration> ToDuration(const std::optional<timespec>& time);
std::optional<Duration> ToDuration(const std::optional<timeval>& time);

// Each reading advances the clock a little, and after many readings the reader calls sched_yield(). So the tracer sees
// a loop that polls the clock.
class SharedClock {
 public:
  static constexpr Instant kStart = Instant{} + Seconds(1000);

  // `date` is the time since 1970 at the start. Throws std::system_error.
  explicit SharedClock(Duration date);
  SharedClock(const SharedClock&) = delete;
  SharedClock& operator=(const SharedClock&) = delete;

  // Throws std::runtime_error. REQUIRES: `tracee` has stopped at the end of an execve() that succeeded.
  void Install(const Tracee& tracee) const;

  Instant now() const;
  void Advance(Duration duration);
  // Advances the clock to `time` if that is later. No other thread wakes before `horizon`.
  void Jump(Instant time, Instant horizon);
  // Begins a new count of readings, and forgets the horizon.
  void NoteYield();

  // Whether `id` measures processor time.
  static bool IsProcessorClock(clockid_t id);
  // Returns what clock `id` shows at the instant 0.
  Duration OriginOf(clockid_t id) const;

 private:
  struct Data;

  int TryToInstall(const Tracee& tracee) const;

  int segment_;
  Data* data_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_SHARED_CLOCK_H_
