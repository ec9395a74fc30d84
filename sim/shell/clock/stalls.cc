#include "sim/shell/clock/stalls.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace lockstep::sim {
namespace {

constexpr Duration kCallTime = Microseconds(10);
constexpr std::int64_t kCallsPerDoubling = 20'000;
constexpr std::int64_t kCallDoublingsMax = 3;
constexpr std::uint64_t kPollsBeforeSpeedUp = 1000;
constexpr std::uint64_t kPollsPerDoubling = 200;
constexpr std::uint64_t kPollDoublingsMax = 10;
constexpr Duration kFirstSlowPoll = Microseconds(100);

}  // namespace

Duration CallTime::Count(bool is_quiet) {
  calls_ = std::min(calls_ + (is_quiet ? 0 : 1), kCallsPerDoubling * (kCallDoublingsMax + 1) - 1);
  return kCallTime * (1 << calls_ / kCallsPerDoubling);
}

void CallTime::CountIdle(Duration duration) {
  calls_ = std::max<std::int64_t>(calls_ - duration.ns / kCallTime.ns, 0);
}

Duration TimeOfPoll(const TracedThreads& threads) {
  std::uint64_t polls = kPollsBeforeSpeedUp + kPollsPerDoubling * kPollDoublingsMax;
  for (const TracedThread& thread : threads) {
    if (thread.is_command && (thread.state == TracedThread::State::kBusy ||
                              thread.state == TracedThread::State::kReady || thread.polls > 0)) {
      polls = std::min(polls, thread.polls);
    }
  }
  return polls < kPollsBeforeSpeedUp
             ? Duration()
             : kFirstSlowPoll * (1 << (polls - kPollsBeforeSpeedUp) / kPollsPerDoubling);
}

Duration MeasureSpinning(TracedThreads& threads, Duration threshold, const TracedThread** spinner) {
  Duration longest;
  for (TracedThread& thread : threads) {
    if (thread.state != TracedThread::State::kBusy || !thread.is_command) {
      continue;
    }
    const Duration total = thread.tracee.ProcessorTime();
    const bool has_spun = thread.sample && thread.sample->calls == thread.calls;
    const Duration used = has_spun ? total - thread.sample->processor_time : Duration();
    thread.sample = {thread.calls, total, has_spun ? thread.sample->without_calls + used : used};
    if (thread.sample->without_calls >= threshold && used > longest) {
      longest = used;
      *spinner = &thread;
    }
  }
  return longest;
}

std::string DescribeDeadlock(const TracedThreads& threads) {
  const auto can_wake = [](const TracedThread& thread) {
    return thread.is_command && (thread.state != TracedThread::State::kInCall || thread.wait ||
                                 thread.socket != 0 || thread.traits.multiplexes);
  };
  if (std::ranges::any_of(threads, can_wake)) {
    return "";
  }
  std::set<std::string> waits;
  for (const TracedThread& thread : threads) {
    if (thread.is_command) {
      waits.insert(
          absl::StrCat(thread.tracee.Name(), " in ", NameOfCall(thread.call.number()), "()"));
    }
  }
  return absl::StrJoin(waits, ", ");
}

}  // namespace lockstep::sim
