#include "sim/shell/clock/schedule.h"

#include <array>
#include <vector>

namespace lockstep::sim {
namespace {

constexpr Duration kShortestDelay = Microseconds(40);
constexpr std::uint64_t kDelayDoublings = 9;  // to about 10 ms

template <class Value, std::size_t kCount>
Value OneOf(Random& random, const std::array<Value, kCount>& values) {
  return values.at(random.Below(kCount));
}

}  // namespace

// Some races need many switches, and others a long run without one. So each seed has its own rates.
Schedule::Schedule(std::uint64_t seed) : random_(Random(seed).Child(2)) {
  if (seed != 0) {
    preemption_one_in_ = OneOf(random_, std::array<std::uint64_t, 4>{0, 32, 8, 2});
    delay_one_in_ = OneOf(random_, std::array<std::uint64_t, 4>{0, 256, 64, 16});
    lateness_max_ = OneOf(random_, std::array{Microseconds(50), Milliseconds(1)});
  }
}

void Schedule::OnReady(TracedThread& thread, Instant now, bool must_yield) {
  if (Happens(delay_one_in_)) {
    thread.delayed_until = now + kShortestDelay * (1 << random_.Below(kDelayDoublings));
  }
  if (thread.tracee.id() == current_ && (must_yield || Happens(preemption_one_in_))) {
    yielding_ = current_;
  }
}

Duration Schedule::Lateness() { return {random_.Between(0, lateness_max_.ns)}; }

TracedThread* Schedule::Next(TracedThreads& threads, Instant now) {
  std::vector<TracedThread*> others;
  TracedThread* current = nullptr;
  for (TracedThread& thread : threads) {
    if (thread.state != TracedThread::State::kReady || thread.delayed_until > now) {
      continue;
    }
    if (!thread.is_command) {
      return &thread;
    }
    if (thread.tracee.id() == current_) {
      current = &thread;
    } else {
      others.push_back(&thread);
    }
  }
  const bool switches = !others.empty() && (current == nullptr || yielding_ == current_);
  TracedThread* const next = switches ? others[random_.Below(others.size())] : current;
  current_ = next != nullptr ? next->tracee.id() : 0;
  yielding_ = 0;
  return next;
}

}  // namespace lockstep::sim
