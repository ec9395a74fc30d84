// Delays faults until a probe (a counter of a rare state) fires, so that they hit brief or one-time states.

#ifndef LOCKSTEP_SIM_FAULTS_TRIGGERS_H_
#define LOCKSTEP_SIM_FAULTS_TRIGGERS_H_

#include <cstdint>
#include <vector>

#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

// Listens to all nodes, to know which one fired a probe.
class Triggers : public NodeListener {
 public:
  // REQUIRES: `probes` outlives this.
  explicit Triggers(ProbeCounts& probes) : probes_(probes) {}

  // REQUIRES: the fault has a trigger.
  void Arm(const Fault& fault) { armed_.push_back({fault, probes_.Of(*fault.trigger)}); }

  // Removes and returns the faults whose probes have fired since Arm(). Must be called after each event.
  std::vector<Fault> TakeDue();

  void BeforeInput(const SimNode& node, Instant local) override;
  void Stops(const SimNode& node, bool power_cut) override;

 private:
  struct Armed {
    Fault fault;
    std::uint64_t count = 0;  // the probe's count at Arm()
  };

  ProbeCounts& probes_;
  std::vector<Armed> armed_;
  NodeId active_;  // the node that ran in this event, or 0
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_TRIGGERS_H_
