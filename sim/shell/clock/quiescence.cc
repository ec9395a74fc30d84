#include "sim/shell/clock/quiescence.h"

#include <linux/futex.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <algorithm>
#include <csignal>

namespace lockstep::sim {
namespace {

constexpr int kYieldsInARowMax = 8;
constexpr Duration kSlowYield = Microseconds(700);
constexpr Duration kShortestSleep = Microseconds(15);
constexpr std::int64_t kSleepsInARowMax = 8192;

std::int64_t ContextSwitches() {
  rusage usage{};
  getrusage(RUSAGE_THREAD, &usage);
  return usage.ru_nvcsw + usage.ru_nivcsw;
}

// The vDSO would read the time-stamp counter (tracer_signals.cc).
Duration RealTime() {
  timespec now{};
  syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
  return Seconds(now.tv_sec) + Duration{now.tv_nsec};
}

bool WaitsForChild(const TracedThread& thread) {
  return thread.call.number() == SYS_wait4 || thread.call.number() == SYS_waitid;
}

bool IsAtRest(const TracedThread& thread) {
  const char state = thread.tracee.State();
  if (state == 'Z' || state == 'X') {
    return true;  // a process's first thread is reported only after the others
  }
  if (thread.state != TracedThread::State::kInCall) {
    return state == 't';
  }
  // Other calls find out that they must wait before they take the state S.
  if (state == 'S' && WaitsForChild(thread)) {
    return thread.tracee.HasLeftRunQueue() && thread.tracee.State() == 'S';
  }
  return !thread.waits_outside && (state == 'S' || (state == 'D' && thread.has_vforked));
}

}  // namespace

void Quiescence::MayWake(TracedThread& thread) { has_unsure_ = thread.is_unsure = true; }

void Quiescence::MayWake(Wakes wakes) {
  if (wakes == Wakes::kNobody) {
    return;
  }
  has_sent_packets_ |= wakes == Wakes::kAnybody;
  for (TracedThread& thread : threads_) {
    const long call = thread.call.number();
    if (wakes == Wakes::kAnybody ||
        (thread.state == TracedThread::State::kInCall && !thread.waits_for_futex() &&
         !WaitsForChild(thread) && call != SYS_nanosleep && call != SYS_clock_nanosleep)) {
      MayWake(thread);
    }
  }
}

bool Quiescence::MayWakeFutex(const SystemCall& call) {
  const int command = call.IntAt(1) & FUTEX_CMD_MASK;
  const bool only_wakes = command == FUTEX_WAKE || command == FUTEX_WAKE_BITSET;
  const bool is_private = (call.IntAt(1) & FUTEX_PRIVATE_FLAG) != 0;
  bool may_wake = false;
  for (TracedThread& thread : threads_) {
    if (thread.state != TracedThread::State::kInCall || !thread.waits_for_futex()) {
      continue;
    }
    if (!only_wakes) {
      thread.futex->address = 0;  // it may be moved to another futex
    }
    // Processes may have a shared futex at different addresses.
    if (thread.futex->address == 0 || thread.futex->address == call[0] ||
        (!is_private && !thread.futex->is_private)) {
      MayWake(thread);
      may_wake = true;
    }
  }
  return may_wake;
}

void Quiescence::LetOthersRun() {
  if (++attempts_ <= kYieldsInARowMax && sleeps_left_ == 0) {
    const Duration start = RealTime();
    sched_yield();
    if (RealTime() - start < kSlowYield) {
      sleeps_after_slow_yield_ -= (sleeps_after_slow_yield_ + 63) / 64;
    } else {
      sleeps_left_ = sleeps_after_slow_yield_;
      sleeps_after_slow_yield_ = std::min(sleeps_after_slow_yield_ * 2 + 8, kSleepsInARowMax);
    }
    return;
  }
  sleeps_left_ = std::max<std::int64_t>(sleeps_left_ - 1, 0);
  sigset_t stop;
  sigemptyset(&stop);
  sigaddset(&stop, SIGCHLD);
  const timespec limit = ToTimespec(kShortestSleep * std::min(attempts_, 200));
  sigtimedwait(&stop, nullptr, &limit);
}

bool Quiescence::Holds(const std::function<bool()>& handle_event) {
  if (std::exchange(has_sent_packets_, false)) {
    deliver_packets_();
  }
  if (!has_unsure_) {
    return true;
  }
  if (std::exchange(expects_activity_, false)) {
    LetOthersRun();
  }
  // The states are of one moment only if no other thread has run in between.
  const std::int64_t switches = ContextSwitches();
  if (handle_event()) {
    attempts_ = 0;
    return false;
  }
  for (const TracedThread& thread : threads_) {
    if (thread.is_unsure && !IsAtRest(thread)) {
      ExpectActivity();
      return false;
    }
  }
  if (ContextSwitches() != switches) {
    return false;
  }
  for (TracedThread& thread : threads_) {
    if (std::exchange(thread.is_unsure, false) && thread.state == TracedThread::State::kInCall) {
      thread.polls = 0;
    }
  }
  has_unsure_ = false;
  attempts_ = 0;
  return true;
}

}  // namespace lockstep::sim
