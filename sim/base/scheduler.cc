#include "sim/base/scheduler.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "sim/base/heap.h"

namespace lockstep::sim {
namespace {

// The order of (time, sequence) is total, so that the heap's inner order cannot show. A type, not a
// function, so that the heap's algorithms take it in.
struct Later {
  bool operator()(const Event& a, const Event& b) const {
    return a.time != b.time ? a.time > b.time : a.sequence > b.sequence;
  }
};

}  // namespace

void Scheduler::At(SimTime time, EventKind kind, std::uint16_t target, std::uint32_t life,
                   std::uint64_t payload) {
  const HeapScope unmeasured(nullptr);
  heap_.push_back({.time = std::max(time, now_),
                   .sequence = next_sequence_,
                   .kind = kind,
                   .target = target,
                   .life = life,
                   .payload = payload});
  ++next_sequence_;
  std::push_heap(heap_.begin(), heap_.end(), Later{});
}

void Scheduler::Call(SimTime time, std::function<void()> function) {
  const HeapScope unmeasured(nullptr);
  if (free_callbacks_.empty()) {
    free_callbacks_.push_back(callbacks_.size());
    callbacks_.emplace_back();
  }
  const std::uint64_t slot = free_callbacks_.back();
  free_callbacks_.pop_back();
  callbacks_[slot] = std::move(function);
  At(time, EventKind::kCallback, 0, 0, slot);
}

void Scheduler::RunCallback(const Event& event) {
  const std::function<void()> function = std::exchange(callbacks_[event.payload], nullptr);
  free_callbacks_.push_back(event.payload);
  function();
}

Event Scheduler::Pop() {
  CORE_ASSERT(!heap_.empty());
  std::pop_heap(heap_.begin(), heap_.end(), Later{});
  const Event event = heap_.back();
  heap_.pop_back();
  CORE_ASSERT(event.time >= now_);
  now_ = event.time;
  ++popped_;
  return event;
}

void Scheduler::IdleUntil(SimTime time) {
  CORE_ASSERT(heap_.empty() || heap_.front().time >= time);
  now_ = std::max(now_, time);
}

}  // namespace lockstep::sim
