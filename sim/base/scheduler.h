// What happens next. The scheduler holds every future event of a run and is its only clock.

#ifndef LOCKSTEP_SIM_BASE_SCHEDULER_H_
#define LOCKSTEP_SIM_BASE_SCHEDULER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "sim/base/sim_time.h"

namespace lockstep::sim {

enum class EventKind : std::uint8_t {
  kDeliver = 1,      // payload: a message held by the network; target: the receiving node
  kClientOperation,  // payload: index of an operation of the plan
  kFault,            // payload: index of a fault of the plan
  kFaultEnd,         // payload: index of a fault that is under way
  kFaultTurn,        // payload: the same, of one that comes and goes
  kRestart,          // target: the node; payload: the crash that it recovers from
  kLinkReady,        // target: a sender; payload: to whom something may have been lost
  kCallback,         // payload: a function that the scheduler holds
};

// An event as plain data: what it means is up to whoever handles its kind.
struct Event {
  SimTime time;
  std::uint64_t sequence = 0;  // breaks ties: what was scheduled first happens first
  EventKind kind = EventKind::kDeliver;
  std::uint8_t target = 0;
  std::uint16_t cluster = 0;  // of the Scheduler that added it
  // Of the target when the event was made: one for a process that is gone means nothing.
  std::uint32_t life = 0;
  std::uint64_t payload = 0;
};

class Scheduler {
 public:
  Scheduler() = default;
  // Shares the time and the events of `world`, and marks those that it adds with `cluster`. Its time 0 is `start_day`
  // days after 1 January 2000.
  Scheduler(const Scheduler& world, std::uint16_t cluster, std::int64_t start_day)
      : queue_(world.queue_), cluster_(cluster), start_day_(start_day) {}

  // Time only moves in Pop().
  SimTime now() const { return queue_->now; }
  // What a correct wall clock reads at time 0.
  Duration unix_time_at_start() const { return Seconds(946'684'800 + start_day_ * 24 * 3600); }

  // Events popped so far.
  std::uint64_t popped() const { return queue_->popped; }

  // Adds an event. One for a moment that has passed happens now, after what is due already.
  void At(SimTime time, EventKind kind, std::uint16_t target = 0, std::uint32_t life = 0,
          std::uint64_t payload = 0);
  void After(Duration delay, EventKind kind, std::uint16_t target = 0, std::uint32_t life = 0,
             std::uint64_t payload = 0) {
    At(now() + delay, kind, target, life, payload);
  }

  // Adds a kCallback event.
  void Call(SimTime time, std::function<void()> function);
  // Handles one.
  void RunCallback(const Event& event);

  bool empty() const { return queue_->heap.empty(); }

  // When the next event is due. REQUIRES: !empty().
  SimTime next_time() const { return queue_->heap.front().time; }

  // Moves time to the next event and takes it. REQUIRES: !empty().
  Event Pop();

  // Lets time pass up to `time` without an event. REQUIRES: no event is due before.
  void IdleUntil(SimTime time);

 private:
  struct Queue {
    std::vector<Event> heap;                       // binary, the earliest (time, sequence) in front
    std::vector<std::function<void()>> callbacks;  // by payload
    std::vector<std::uint64_t> free_callbacks;
    SimTime now;
    std::uint64_t next_sequence = 0;
    std::uint64_t popped = 0;
  };

  std::shared_ptr<Queue> queue_ = std::make_shared<Queue>();
  std::uint16_t cluster_ = 0;
  std::int64_t start_day_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_SCHEDULER_H_
