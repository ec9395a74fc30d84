#include "sim/faults/triggers.h"

#include <utility>

#include "sim/machine/node.h"

namespace lockstep::sim {

void Triggers::BeforeInput(const SimNode& node, Instant) { active_ = node.id(); }

void Triggers::Stops(const SimNode& node, bool) { active_ = node.id(); }

std::vector<Fault> Triggers::TakeDue() {
  const NodeId active = std::exchange(active_, NodeId());
  std::vector<Fault> due;
  for (auto each = armed_.begin(); each != armed_.end();) {
    if (probes_.Of(*each->fault.trigger) == each->count) {
      ++each;
      continue;
    }
    Fault& fault = due.emplace_back(each->fault);
    if (fault.targets_trigger_node && active != NodeId()) {
      fault.node = active.value;
    }
    probes_.Count(Probe::kFaultTriggered);
    each = armed_.erase(each);
  }
  return due;
}

}  // namespace lockstep::sim
