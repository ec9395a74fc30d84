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
  queue_->heap.push_back({.time = std::max(time, queue_->now),
                          .sequence = queue_->next_sequence,
                          .kind = kind,
                          .target = static_cast<std::uint8_t>(target),
                          .cluster = cluster_,
                          .life = life,
                          .payload = payload});
  ++queue_->next_sequence;
  std::push_heap(queue_->heap.begin(), queue_->heap.end(), Later{});
}

void Scheduler::Call(SimTime time, std::function<void()> function) {
  const HeapScope unmeasured(nullptr);
  if (queue_->free_callbacks.empty()) {
    queue_->free_callbacks.push_back(queue_->callbacks.size());
    queue_->callbacks.emplace_back();
  }
  const std::uint64_t slot = queue_->free_callbacks.back();
  queue_->free_callbacks.pop_back();
  queue_->callbacks[slot] = std::move(function);
  At(time, EventKind::kCallback, 0, 0, slot);
}

void Scheduler::RunCallback(const Event& event) {
  const std::function<void()> function = std::exchange(queue_->callbacks[event.payload], nullptr);
  queue_->free_callbacks.push_back(event.payload);
  function();
}

Event Scheduler::Pop() {
  CORE_ASSERT(!queue_->heap.empty());
  std::pop_heap(queue_->heap.begin(), queue_->heap.end(), Later{});
  const Event event = queue_->heap.back();
  queue_->heap.pop_back();
  CORE_ASSERT(event.time >= queue_->now);
  queue_->now = event.time;
  ++queue_->popped;
  return event;
}

void Scheduler::IdleUntil(SimTime time) {
  CORE_ASSERT(queue_->heap.empty() || queue_->heap.front().time >= time);
  queue_->now = std::max(queue_->now, time);
}

}  // namespace lockstep::sim
