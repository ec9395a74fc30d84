#include "sim/shell/clock/timed_wait.h"

#include <linux/futex.h>
#include <sys/syscall.h>

#include <algorithm>
#include <vector>

namespace lockstep::sim {
namespace {

enum class TimeoutForm : std::uint8_t { kMilliseconds, kTimespec, kTimeval };

struct TimeoutArgument {
  int index;
  TimeoutForm form = TimeoutForm::kTimespec;
  std::int64_t timeout_result = 0;
  std::optional<clockid_t> absolute_on = {};
  std::optional<int> remainder_index =
      {};  // of the argument in which the call reports the time left
};

std::optional<TimeoutArgument> FutexTimeout(int operation) {
  const clockid_t clock =
      (operation & FUTEX_CLOCK_REALTIME) != 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  TimeoutArgument timeout{.index = 3, .timeout_result = -ETIMEDOUT};
  switch (operation & FUTEX_CMD_MASK) {
    case FUTEX_WAIT:
      return timeout;
    case FUTEX_WAIT_BITSET:
    case FUTEX_WAIT_REQUEUE_PI:
    case FUTEX_LOCK_PI2:
      timeout.absolute_on = clock;
      return timeout;
    case FUTEX_LOCK_PI:
      timeout.absolute_on = CLOCK_REALTIME;
      return timeout;
    default:
      return std::nullopt;
  }
}

std::optional<TimeoutArgument> TimeoutOf(const SystemCall& call) {
  using enum TimeoutForm;
  switch (call.number()) {
    case SYS_futex:
      return FutexTimeout(call.IntAt(1));
    case SYS_nanosleep:
      return TimeoutArgument{.index = 0, .remainder_index = 1};
    case SYS_clock_nanosleep:
      if (SharedClock::IsProcessorClock(call.IntAt(0))) {
        return std::nullopt;
      }
      return (call[1] & TIMER_ABSTIME) != 0
                 ? TimeoutArgument{.index = 2, .absolute_on = call.IntAt(0)}
                 : TimeoutArgument{.index = 2, .remainder_index = 3};
    case SYS_poll:
      return TimeoutArgument{2, kMilliseconds};
    case SYS_epoll_wait:
    case SYS_epoll_pwait:
      return TimeoutArgument{3, kMilliseconds};
    case SYS_epoll_pwait2:
      return TimeoutArgument{3};
    case SYS_ppoll:
      return TimeoutArgument{.index = 2, .remainder_index = 2};
    case SYS_select:
      return TimeoutArgument{.index = 4, .form = kTimeval, .remainder_index = 4};
    case SYS_pselect6:
      return TimeoutArgument{.index = 4, .remainder_index = 4};
    case SYS_rt_sigtimedwait:
      return TimeoutArgument{2, kTimespec, -EAGAIN};
    case SYS_semtimedop:
      return TimeoutArgument{3, kTimespec, -EAGAIN};
    case SYS_mq_timedsend:
    case SYS_mq_timedreceive:
      return TimeoutArgument{4, kTimespec, -ETIMEDOUT, CLOCK_REALTIME};
    default:
      return std::nullopt;
  }
}

std::optional<Duration> ReadTimeout(const Tracee& tracee, Word argument, TimeoutForm form) {
  if (form == TimeoutForm::kMilliseconds) {
    const int milliseconds = static_cast<int>(argument);
    return milliseconds < 0 ? std::nullopt : std::optional(Milliseconds(milliseconds));
  }
  return argument == 0                   ? std::nullopt
         : form == TimeoutForm::kTimeval ? ToDuration(tracee.Read<timeval>(argument))
                                         : ToDuration(tracee.Read<timespec>(argument));
}

bool IsSleep(const SystemCall& call) {
  return call.number() == SYS_nanosleep || call.number() == SYS_clock_nanosleep;
}

void ClearSelectedSets(const Tracee& tracee, const SystemCall& call) {
  const std::vector<Word> empty((static_cast<unsigned>(call.IntAt(0)) + 63) / 64);
  for (const int set : {1, 2, 3}) {
    tracee.WriteBytes(call[set], empty.data(), call[set] == 0 ? 0 : empty.size() * sizeof(Word));
  }
}

}  // namespace

std::optional<TimedWait> TimedWait::Of(const Tracee& tracee, const SystemCall& call,
                                       const SharedClock& clock) {
  const std::optional<TimeoutArgument> argument = TimeoutOf(call);
  const std::optional<Duration> time =
      argument ? ReadTimeout(tracee, call[argument->index], argument->form) : std::nullopt;
  if (!time.has_value()) {
    return std::nullopt;
  }
  const Word never = argument->form == TimeoutForm::kMilliseconds ? ~Word{0} : 0;
  return TimedWait{
      .endless = IsSleep(call) ? call.As(SYS_pause) : call.With(argument->index, never),
      .deadline = argument->absolute_on
                      ? Instant{} + (*time - clock.OriginOf(*argument->absolute_on))
                      : clock.now() + *time,
      .timeout_result = argument->timeout_result,
      // The kernel would let a futex or a sleep wait a little, in real time.
      .only_polls = *time == Duration() && !IsSleep(call) && call.number() != SYS_futex};
}

std::int64_t TimedWait::Finish(const Tracee& tracee, const SystemCall& original,
                               std::int64_t result, Instant now) const {
  constexpr std::int64_t kFirstRestartCode = -512;
  const bool was_interrupted = result == -EINTR || result <= kFirstRestartCode;
  if (was_interrupted) {
    result = has_expired ? timeout_result : kRestartsCall;
  }
  const std::optional<TimeoutArgument> argument = TimeoutOf(original);
  if (argument && argument->remainder_index && original[*argument->remainder_index] != 0 &&
      (result == kRestartsCall || !IsSleep(original))) {
    const Duration left = std::max(deadline - now, Duration());
    const Word address = original[*argument->remainder_index];
    argument->form == TimeoutForm::kTimeval ? tracee.Write(address, ToTimeval(left))
                                            : tracee.Write(address, ToTimespec(left));
  }
  if (was_interrupted && has_expired &&
      (original.number() == SYS_select || original.number() == SYS_pselect6)) {
    ClearSelectedSets(tracee, original);
  }
  tracee.SetRegisters(original.Returning(result));
  return result;
}

}  // namespace lockstep::sim
