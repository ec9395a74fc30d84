// A machine without a network, in a time of its own.

#ifndef LOCKSTEP_SIM_DRILLS_LONE_MACHINE_H_
#define LOCKSTEP_SIM_DRILLS_LONE_MACHINE_H_

#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "sim/base/process.h"
#include "sim/machine/node.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {

class LoneMachine {
 public:
  // REQUIRES: `settings` are DeployedSettings() for one machine.
  LoneMachine(const Settings& settings, const Random& random)
      : network_(NetworkSettingsOf(settings), 1, 0, random.Child(0), scheduler_, probes_, causes_),
        calls_(scheduler_, network_, trace_, random.Child(1), Seconds(1)),
        node_(NodeId{1}, settings, ClockError(), random.Child(3).Child(0),
              {scheduler_, network_, trace_, probes_, causes_, calls_}, {}),
        commands_(scheduler_, nullptr, random.Child(2)) {}

  SimNode& node() { return node_; }
  // The process of the operator's commands.
  Process& environment() { return commands_; }

  // Runs for `time`, or until `is_done`. Returns whether that is so.
  bool Run(Duration time, absl::FunctionRef<bool()> is_done) {
    const SimTime end = scheduler_.now() + time;
    while (!is_done()) {
      if (scheduler_.empty() || scheduler_.next_time() > end) {
        scheduler_.IdleUntil(end);
        return false;
      }
      if (const Event event = scheduler_.Pop(); event.kind == EventKind::kCallback) {
        scheduler_.RunCallback(event);
      }
    }
    return true;
  }
  void RunFor(Duration time) {
    Run(time, [] { return false; });
  }

 private:
  Scheduler scheduler_;
  ProbeCounts probes_;
  Causes causes_;
  Trace trace_;
  Network network_;
  RpcNetwork calls_;
  SimNode node_;
  Process commands_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_LONE_MACHINE_H_
