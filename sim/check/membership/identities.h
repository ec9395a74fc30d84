// Checks the identities with which machines start:
//   - the initial members agree on one cluster and one initial configuration;
//   - a machine that is added gets one ID, and keeps its incarnation;
//   - a repair keeps the corrupt files, and gives the node a new ID and a new incarnation;
//   - a machine is refused only for a reason, and one with intact data is not given up.

#ifndef LOCKSTEP_SIM_CHECK_MEMBERSHIP_IDENTITIES_H_
#define LOCKSTEP_SIM_CHECK_MEMBERSHIP_IDENTITIES_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/raft/membership.h"
#include "core/types.h"
#include "sim/check/judge/judge.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

class Disk;

// Listens to all machines, before the checkers that rely on their IDs.
class Identities final : public NodeListener {
 public:
  // REQUIRES: both outlive this.
  Identities(const Settings& settings, const Judge& judge);

  // Records that `machine`, which is about to join or be added, must get `id`.
  void Expect(NodeId machine, NodeId id);

  void Identified(const SimNode& node, const server::Settings& server) override;
  void FoundCorruption(const SimNode& node) override;
  void NotJoined(const SimNode& node) override;
  void Loaded(const SimNode& node, const StoredState& stored) override;
  void Stops(const SimNode& node, bool power_cut) override;
  void GivenUp(const SimNode& node) override;
  void DiskEmptied(const SimNode& node) override;
  void EffectsTaken(const SimNode& node, const Effects& effects) override;

 private:
  struct Machine {
    NodeId expected;                          // its next ID, or 0
    std::optional<raft::Membership> initial;  // set for an initial member
    std::vector<std::string> corrupt_files;   // when corruption was last found
    bool was_wiped = false;
    // The machine's disk, if it lost power while it awaited its ID. If that disk has dropped synced writes, the record
    // of the join may be lost, and the machine is allowed to join twice.
    const Disk* disk_at_join = nullptr;
  };

  void CheckInitialMembership(const SimNode& node, const raft::Membership& initial);
  void CheckAdded(const SimNode& node) const;
  void CheckFilesKept(const SimNode& node) const;
  bool MayBeRefused(const SimNode& node) const;

  const Settings& settings_;
  const Judge& judge_;
  const ClusterId cluster_;
  NodeId last_id_;  // the highest expected ID
  std::map<NodeId, Machine> machines_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MEMBERSHIP_IDENTITIES_H_
