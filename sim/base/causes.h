// Records what has really happened to the machines of a cluster. A check that must tolerate the effect of something
// asks whether that has touched the machine, instead of whether the plan's settings make it possible.

#ifndef LOCKSTEP_SIM_BASE_CAUSES_H_
#define LOCKSTEP_SIM_BASE_CAUSES_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

enum class Cause : std::uint8_t {
  kFault,      // any fault, lost or late message, or operator's request; it touches all machines
  kLostWrite,  // the network lost a forwarded write or its response, and did not tell the follower
  kDelay,      // the disk was slow, the process paused, or the clock changed
  kNoSpace,    // a fault limited the disk's free space
  kBacklog,    // so much was applied during a checkpoint that writes may be paced
  kUnreadResponse,  // a client that reads nothing had a call open
  kUnreadEvents,    // unread events had filled a watch window, so further ones may wait
  kOverload,        // the requests in flight had reached a limit of the member
  kFull,            // the member refused more data, and the checks of disk space agreed
  kPinnedData,      // a snapshot was being read from state.db, or a long compaction was running
  kNewLeader,       // a leader was elected less than an election timeout ago
  kThirdSnapshot,   // a client asked for a snapshot beside two others
  kSharedHashing,   // a call with a password overlapped another
};

class Causes {
 public:
  // The start of a run counts as a fault.
  Causes() { Record(Cause::kFault, SimTime()); }

  // Mark the start and the end of a lasting cause. Calls nest. Without a machine, the cause touches all.
  void Begin(Cause cause, NodeId machine = {}) { ++At(cause, machine).active; }
  void End(Cause cause, SimTime now, NodeId machine = {}) {
    --At(cause, machine).active;
    Record(cause, now, machine);
  }
  // Records a brief cause, whose effect is over at `until`.
  void Record(Cause cause, SimTime until, NodeId machine = {}) {
    std::optional<SimTime>& latest = At(cause, machine).until;
    latest = std::max(latest.value_or(until), until);
  }

  // Whether the cause has touched the machine, or a request there, in the last `time`.
  bool Touched(Cause cause, NodeId machine, Duration time, SimTime now) const {
    return std::ranges::any_of(std::array{NodeId(), machine}, [&](NodeId each) {
      const State& state = states_.at(each.value)[static_cast<std::size_t>(cause)];
      return state.active > 0 || (state.until && now < *state.until + time);
    });
  }
  // Whether it has touched any machine after `since`.
  bool TouchedAny(Cause cause, SimTime since) const {
    return std::ranges::any_of(states_, [&](const States& states) {
      const State& state = states[static_cast<std::size_t>(cause)];
      return state.active > 0 || (state.until && since <= *state.until);
    });
  }
  // Checks for wasted work or memory apply only after a time without faults.
  bool IsFaultFree(Duration time, SimTime now) const {
    return !Touched(Cause::kFault, NodeId(), time, now);
  }

 private:
  static constexpr std::size_t kMachinesMax = 16;

  struct State {
    int active = 0;
    std::optional<SimTime> until;
  };
  using States = std::array<State, static_cast<std::size_t>(Cause::kSharedHashing) + 1>;

  State& At(Cause cause, NodeId machine) {
    return states_.at(machine.value)[static_cast<std::size_t>(cause)];
  }

  // By machine. It does not allocate, because nodes record causes while their heaps are measured.
  std::array<States, kMachinesMax + 1> states_;
};

// Begins and ends a cause that lasts for as long as a condition holds on one machine.
class LastingCause {
 public:
  explicit LastingCause(Cause cause) : cause_(cause) {}

  void Set(bool holds, Causes& causes, NodeId machine, SimTime now) {
    if (std::exchange(holds_, holds) != holds) {
      holds ? causes.Begin(cause_, machine) : causes.End(cause_, now, machine);
    }
  }

 private:
  const Cause cause_;
  bool holds_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_CAUSES_H_
