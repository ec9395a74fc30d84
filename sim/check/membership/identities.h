// Checks the identities with which machines start:
//   - the initial members agree on one cluster and one initial configuration;
//   - a data directory keeps its ID and its incarnation, and is at most one member at a time;
//   - a repair keeps the corrupt files, and gives the node a new ID and a new incarnation;
//   - without auto-move, a member starts at a new address only if the operator has confirmed that;
//   - a machine is refused only for a reason, and one with intact data is not given up.

#ifndef LOCKSTEP_SIM_CHECK_MEMBERSHIP_IDENTITIES_H_
#define LOCKSTEP_SIM_CHECK_MEMBERSHIP_IDENTITIES_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/raft/membership.h"
#include "core/types.h"
#include "sim/check/judge/judge.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Listens to all machines, before the checkers that rely on their IDs.
class Identities final : public NodeListener {
 public:
  // REQUIRES: all three outlive this.
  Identities(const Settings& settings, const Judge& judge, const Nodes& nodes);

  void Identified(const SimNode& node, const server::Settings& server) override;
  void FoundCorruption(const SimNode& node) override;
  void NotJoined(const SimNode& node) override;
  void Loaded(const SimNode& node, const StoredState& stored) override;
  void GivenUp(const SimNode& node) override;
  void DiskEmptied(const SimNode& node) override;
  void EffectsTaken(const SimNode& node, const Effects& effects) override;

 private:
  struct Machine {
    std::optional<raft::Membership> initial;  // set for an initial member
    std::vector<std::string> corrupt_files;   // when corruption was last found
    bool was_wiped = false;
    bool is_move_listed = false;         // some configuration has had its new address
    std::set<Incarnation> incarnations;  // of the members that were ever listed at its address
    bool may_have_lost_record = false;   // a disk fault may have made it join twice
  };

  void CheckInitialMembership(const SimNode& node, const raft::Membership& initial);
  void CheckAdded(const SimNode& node) const;
  void CheckFilesKept(const SimNode& node) const;
  void CheckMembersAt(const SimNode& node, const raft::Membership& membership);
  bool MayBeRefused(const SimNode& node) const;

  const Settings& settings_;
  const Judge& judge_;
  const Nodes& nodes_;
  const ClusterId cluster_;
  std::map<NodeId, Machine> machines_;  // by number
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MEMBERSHIP_IDENTITIES_H_
