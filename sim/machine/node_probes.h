// Counts the coverage probes that one node reaches. A probe counts how often a rare state is reached.

#ifndef LOCKSTEP_SIM_MACHINE_NODE_PROBES_H_
#define LOCKSTEP_SIM_MACHINE_NODE_PROBES_H_

#include <cstdint>
#include <span>
#include <string>

#include "core/raft/event.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/replica.h"
#include "sim/base/probes.h"
#include "sim/machine/node_listener.h"

namespace lockstep::sim {

class NodeProbes : public NodeListener {
 public:
  // REQUIRES: `counts` outlives this.
  explicit NodeProbes(ProbeCounts& counts) : counts_(counts) {}

  void Started(const SimNode& node) override;
  void StartFailed(const SimNode& node, const absl::Status& status, bool cut) override;
  void Stops(const SimNode& node, bool power_cut) override;
  void GivenUp(const SimNode& node) override;
  void Paused(const SimNode& node) override;
  void MessageArrives(const SimNode& node, const raft::Message& message) override;
  void RequestArrives(const SimNode& node, const Request& request) override;
  void EffectsTaken(const SimNode& node, const Effects& effects) override;
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override;
  void StepDone(const SimNode& node) override;
  void Diverged(const SimNode& node, const std::string& why) override;
  void Removed(const SimNode& node) override;
  void LogWriteQueued(const SimNode& node, std::span<const raft::Write> writes) override;
  void StoresState(const SimNode& node, const StateWork& work) override;
  void ChunkRead(const SimNode& node, const PartWanted& chunk) override;
  void StopsBecause(const SimNode& node, const absl::Status& status) override;

 private:
  void CountIf(bool is_reached, Probe probe) {
    if (is_reached) {
      counts_.Count(probe);
    }
  }
  void CountEvent(const SimNode& node, const raft::Event& event);
  void CountMembershipChange(const raft::Node& node);

  ProbeCounts& counts_;
  raft::MembershipAt membership_before_;  // before the current inputs
  bool has_stored_chunks_ = false;        // by the current process
  PartWanted last_read_;                  // by the current process
  std::uint64_t failed_syncs_ = 0;        // the disk's count at the last exit for a disk error
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_PROBES_H_
