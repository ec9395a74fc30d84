#include "sim/shell/clock/tracer_signals.h"

#include <sys/prctl.h>
#include <sys/time.h>

#include <atomic>
#include <csignal>

#include "sim/shell/clock/shared_clock.h"

namespace lockstep::sim {
namespace {

constexpr Duration kWatchdogInterval = Milliseconds(50);

std::atomic<bool> has_watchdog_alarm = false;
std::atomic<int> interrupt = 0;
std::atomic<int> stop_or_continue = 0;

void Catch(int signal, void (*handler)(int), unsigned flags = 0) {
  struct sigaction action = {};
  action.sa_handler = handler;
  action.sa_flags = static_cast<int>(flags);
  CheckSystemCall(sigaction(signal, &action, nullptr) == 0, "sigaction");
}

}  // namespace

void CatchTracerSignals() {
  Catch(SIGALRM, [](int) { has_watchdog_alarm = true; });
  Catch(SIGTERM, [](int signal) { interrupt = signal; });
  Catch(SIGINT, [](int signal) { interrupt = signal; });
  Catch(SIGTSTP, [](int) { stop_or_continue = SIGSTOP; });
  Catch(SIGCONT, [](int) { stop_or_continue = SIGCONT; });
  // Traced threads may not read the time-stamp counter, and a switch to a thread that may is slower. If a library of this
  // process reads it, that is allowed again.
  Catch(
      SIGSEGV, [](int) { prctl(PR_SET_TSC, PR_TSC_ENABLE); }, SA_RESETHAND);
  sigset_t blocked;
  sigemptyset(&blocked);
  sigaddset(&blocked, SIGCHLD);
  CheckSystemCall(sigprocmask(SIG_SETMASK, &blocked, nullptr) == 0, "sigprocmask");
  const itimerval timer{ToTimeval(kWatchdogInterval), ToTimeval(kWatchdogInterval)};
  CheckSystemCall(setitimer(ITIMER_REAL, &timer, nullptr) == 0, "setitimer");
  CheckSystemCall(prctl(PR_SET_TIMERSLACK, 1) == 0 && prctl(PR_SET_TSC, PR_TSC_SIGSEGV) == 0,
                  "prctl");
}

bool TakeWatchdogAlarm() { return has_watchdog_alarm.exchange(false); }

int TakeSignalForRoot() {
  const int signal = interrupt.exchange(0);
  return signal != 0 ? signal : stop_or_continue.exchange(0);
}

}  // namespace lockstep::sim
