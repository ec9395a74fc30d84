#include "sim/shell/clock/timekeeper.h"

#include <algorithm>
#include <csignal>
#include <stdexcept>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

constexpr std::uint64_t kCallsPerTimeSlice = 1000;
// Limits of CPU time without a system call. After the first the clock follows it; the second aborts an exact run.
constexpr Duration kSpinningNoticed = Seconds(1);
constexpr Duration kSpinningMax = Seconds(10);
constexpr Duration kDeadlockAfter = Seconds(60);

}  // namespace

bool Timekeeper::CountCall(TracedThread& thread, bool has_result, bool is_quiet) {
  const bool has_polled = !is_quiet && thread.only_polls;
  thread.polls = has_result ? 0 : thread.polls + (has_polled ? 1 : 0);
  clock_.Advance(call_time_.Count(is_quiet) +
                 (has_polled ? TimeOfPoll(threads_.all()) : Duration()));
  command_ran_at_ = clock_.now();
  const bool ends_slice = ++thread.calls % kCallsPerTimeSlice == 0;
  if (!is_exact_ && (ends_slice || has_polled)) {
    WakeAllThatAreDue();
  }
  return ends_slice;
}

void Timekeeper::CountSpinning() {
  const TracedThread* spinner = nullptr;
  const Duration spun =
      MeasureSpinning(threads_.all(), is_exact_ ? kSpinningMax : kSpinningNoticed, &spinner);
  if (spinner == nullptr) {
    return;
  }
  if (is_exact_) {
    throw std::runtime_error(absl::StrCat(
        "a thread of ", spinner->tracee.Name(), " has computed for ",
        kSpinningMax.ns / Seconds(1).ns,
        " s without a system call, and no other thread can run meanwhile; use --clock virtual"));
  }
  clock_.Advance(spun);
  WakeAllThatAreDue();
}

bool Timekeeper::WakeOneThatIsDue() {
  const Instant now = clock_.now();
  TracedThread* first = nullptr;
  for (TracedThread& thread : threads_.all()) {
    if (thread.state == TracedThread::State::kInCall && thread.deadline() <= now &&
        (first == nullptr || thread.deadline() < first->deadline())) {
      first = &thread;
    }
  }
  if (timers_.next_deadline() <= (first != nullptr ? first->deadline() : now)) {
    timers_.FireNext();
    quiescence_.MayWake(Wakes::kAnybody);
    return true;
  }
  if (first != nullptr) {
    first->wait->has_expired = true;
    threads_.SetState(*first, TracedThread::State::kBusy);
    first->tracee.Request(PTRACE_INTERRUPT);
  }
  return first != nullptr;
}

void Timekeeper::WakeAllThatAreDue() {
  clock_.NoteYield();
  while (WakeOneThatIsDue()) {
  }
}

bool Timekeeper::Jump() {
  Instant next = timers_.next_deadline();
  Instant after_next = Instant::Never();
  for (const TracedThread& thread : threads_.all()) {
    after_next = std::min(after_next, std::max(next, thread.deadline()));
    next = std::min(next, thread.deadline());
  }
  if (next == Instant::Never()) {
    return false;
  }
  if (clock_.now() - command_ran_at_ < kDeadlockAfter || !EndDeadlock()) {
    call_time_.CountIdle(next - clock_.now());
    clock_.Jump(next, after_next);
  }
  return true;
}

bool Timekeeper::EndDeadlock() {
  command_ran_at_ = clock_.now();
  const std::string waits =
      timers_.next_deadline() == Instant::Never() ? DescribeDeadlock(threads_.all()) : "";
  if (waits.empty()) {
    return false;
  }
  deadlock_ = waits;
  for (const TracedThread& thread : threads_.all()) {
    if (thread.is_command) {
      thread.tracee.Signal(SIGKILL);
    }
  }
  quiescence_.MayWake(Wakes::kAnybody);
  return true;
}

}  // namespace lockstep::sim
