#include "sim/shell/clock/timers.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/time.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <type_traits>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

constexpr Duration kTimerIntervalMin = Microseconds(100);

// Returns -1 for another kind of descriptor. The kernel reuses an ID once its eventfd is closed.
int EventfdId(pid_t process, int descriptor) {
  std::ifstream file(absl::StrCat("/proc/", process, "/fdinfo/", descriptor));
  int id = -1;
  for (std::string word; file >> word;) {
    if (word == "eventfd-id:") {
      file >> id;
    }
  }
  return id;
}

void DiscardExpirations(const Descriptor& timer) {
  pollfd readable{.fd = timer.get(), .events = POLLIN, .revents = 0};
  if (eventfd_t count = 0; poll(&readable, 1, 0) > 0) {
    eventfd_read(timer.get(), &count);
  }
}

}  // namespace

Timers::Timer& Timers::AlarmOf(pid_t process) {
  Timer& timer = timers_[{Kind::kAlarm, process}];
  timer.event.sigev_notify = SIGEV_SIGNAL;
  timer.event.sigev_signo = SIGALRM;
  return timer;
}

Timers::Timer* Timers::Find(const Tracee& tracee, const SystemCall& call) {
  const bool is_descriptor =
      call.number() == SYS_timerfd_settime || call.number() == SYS_timerfd_gettime;
  const auto found =
      timers_.find(is_descriptor ? Key{Kind::kDescriptor, 0, EventfdId(tracee.id(), call.IntAt(0))}
                                 : Key{Kind::kPosix, tracee.process(), call.IntAt(0)});
  return found != timers_.end() ? &found->second : nullptr;
}

Timers::Setting Timers::Get(const Timer& timer) const {
  return {timer.deadline == Instant::Never()
              ? Duration()
              : std::max(timer.deadline - clock_.now(), Microseconds(1)),
          timer.interval};
}

void Timers::Set(Timer& timer, Setting setting, bool is_absolute) const {
  timer.deadline = setting.value == Duration() ? Instant::Never()
                   : is_absolute ? Instant{} + (setting.value - clock_.OriginOf(timer.clock))
                                 : clock_.now() + setting.value;
  timer.interval = setting.interval;
  timer.not_before = {};
}

template <class Value>
std::int64_t Timers::Exchange(const Tracee& tracee, Timer& timer, Word wanted, Word old,
                              bool is_absolute) {
  const Setting before = Get(timer);
  if (wanted != 0) {
    const std::optional<Value> value = tracee.Read<Value>(wanted);
    if (!value.has_value()) {
      return -EFAULT;
    }
    const std::optional<Duration> first = ToDuration(std::optional(value->it_value));
    const std::optional<Duration> interval = ToDuration(std::optional(value->it_interval));
    if (!first || !interval) {
      return -EINVAL;
    }
    Set(timer, {*first, *interval}, is_absolute);
  }
  Value reported{};
  if constexpr (std::is_same_v<Value, itimerval>) {
    reported = {ToTimeval(before.interval), ToTimeval(before.value)};
  } else {
    reported = {ToTimespec(before.interval), ToTimespec(before.value)};
  }
  return old == 0 || tracee.Write(old, reported) ? 0 : -EFAULT;
}

Answer Timers::Enter(const Tracee& tracee, const SystemCall& call) {
  switch (call.number()) {
    case SYS_alarm: {
      Timer& timer = AlarmOf(tracee.process());
      const Duration left = Get(timer).value;
      Set(timer, {Seconds(static_cast<unsigned>(call[0])), {}}, /*is_absolute=*/false);
      return left == Duration()
                 ? 0
                 : std::max<std::int64_t>((left + Milliseconds(500)).ns / Seconds(1).ns, 1);
    }
    case SYS_setitimer:
    case SYS_getitimer:
      if (call.IntAt(0) != ITIMER_REAL) {
        return std::nullopt;
      }
      return call.number() == SYS_setitimer
                 ? Exchange<itimerval>(tracee, AlarmOf(tracee.process()), call[1], call[2], false)
                 : Exchange<itimerval>(tracee, AlarmOf(tracee.process()), 0, call[1], false);
    case SYS_timerfd_create:  // both have the same flags, and the same format for read()
      tracee.SetRegisters(call.As(SYS_eventfd2).With(0, 0).registers());
      return std::nullopt;
    case SYS_timer_settime:
    case SYS_timerfd_settime: {
      Timer* const timer = Find(tracee, call);
      if (timer == nullptr) {
        return std::nullopt;
      }
      if (call.number() == SYS_timerfd_settime) {
        timer->holder = tracee.process();
        timer->descriptor = call.IntAt(0);
        DiscardExpirations(tracee.Borrow(call.IntAt(0)));
      }
      return Exchange<itimerspec>(tracee, *timer, call[2], call[3], (call[1] & TIMER_ABSTIME) != 0);
    }
    case SYS_timer_gettime:
    case SYS_timerfd_gettime: {
      Timer* const timer = Find(tracee, call);
      return timer != nullptr ? Answer(Exchange<itimerspec>(tracee, *timer, 0, call[1], false))
                              : std::nullopt;
    }
    case SYS_timer_delete:
      timers_.erase({Kind::kPosix, tracee.process(), call.IntAt(0)});
      return std::nullopt;
    default:
      return std::nullopt;
  }
}

void Timers::Leave(const Tracee& tracee, const SystemCall& call, std::int64_t result) {
  if (call.number() == SYS_timerfd_create) {
    tracee.SetRegisters(call.Returning(result));
  }
  if (result < 0) {
    return;
  }
  const auto key = [&] {
    return Key{Kind::kDescriptor, 0, EventfdId(tracee.id(), static_cast<int>(result))};
  };
  if (call.number() == SYS_timerfd_create) {
    timers_[key()] = {.clock = call.IntAt(0)};
  } else if ((call.number() == SYS_eventfd2 || call.number() == SYS_eventfd) && !timers_.empty()) {
    timers_.erase(key());
  } else if (call.number() == SYS_timer_create && !SharedClock::IsProcessorClock(call.IntAt(0))) {
    const int id = tracee.Read<int>(call[2]).value_or(-1);
    sigevent by_default{};
    by_default.sigev_value.sival_int = id;
    by_default.sigev_signo = SIGALRM;
    timers_[{Kind::kPosix, tracee.process(), id}] = {
        .clock = call.IntAt(0), .event = tracee.Read<sigevent>(call[1]).value_or(by_default)};
  }
}

void Timers::OnExec(pid_t process) {
  std::erase_if(timers_, [process](const auto& entry) {
    return entry.first.process == process && entry.first.kind == Kind::kPosix;
  });
}

void Timers::OnExit(pid_t process) {
  std::erase_if(timers_, [process](const auto& entry) { return entry.first.process == process; });
}

Instant Timers::WakeTime(const Timer& timer) { return std::max(timer.deadline, timer.not_before); }

Instant Timers::next_deadline() const {
  Instant next = Instant::Never();
  for (const auto& [key, timer] : timers_) {
    next = std::min(next, WakeTime(timer));
  }
  return next;
}

void Timers::FireNext() {
  auto& [key, timer] = *std::ranges::min_element(
      timers_, {}, [](const auto& entry) { return WakeTime(entry.second); });
  const bool repeats = timer.interval != Duration();
  const std::int64_t overruns =
      repeats ? (clock_.now() - timer.deadline).ns / timer.interval.ns : 0;
  timer.deadline = repeats ? timer.deadline + timer.interval * (overruns + 1) : Instant::Never();
  timer.not_before = clock_.now() + kTimerIntervalMin;
  if (key.kind == Kind::kDescriptor) {
    // A copy that stayed open would keep the descriptor in its epoll sets after the process has closed it.
    if (EventfdId(timer.holder, timer.descriptor) == key.id) {
      eventfd_write(Tracee(timer.holder, timer.holder).Borrow(timer.descriptor).get(),
                    overruns + 1);
    } else {
      timer.deadline = Instant::Never();
    }
    return;
  }
  siginfo_t info{};
  info.si_signo = timer.event.sigev_signo;
  info.si_code = SI_TIMER;
  info.si_timerid = key.id;
  info.si_overrun = static_cast<int>(std::min<std::int64_t>(overruns, INT32_MAX));
  info.si_value = timer.event.sigev_value;
  if (timer.event.sigev_notify == SIGEV_THREAD_ID) {
    syscall(SYS_rt_tgsigqueueinfo, key.process, timer.event._sigev_un._tid, info.si_signo, &info);
  } else if (timer.event.sigev_notify != SIGEV_NONE) {
    syscall(SYS_rt_sigqueueinfo, key.process, info.si_signo, &info);
  }
}

}  // namespace lockstep::sim
