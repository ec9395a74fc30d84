// The scheduled backups that nodes write to their own disks (Settings::backup_interval_us): each restores the
// committed data, holds all that was committed before the time in its name, and a healed cluster gets new ones.

#ifndef LOCKSTEP_SIM_WORLD_BACKUPS_H_
#define LOCKSTEP_SIM_WORLD_BACKUPS_H_

#include <map>
#include <set>
#include <string>
#include <utility>

#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/base/sim_time.h"
#include "sim/machine/node.h"

namespace lockstep::sim {

class World;

class Backups {
 public:
  // To be called after each event.
  void Look(const World& world, ProbeCounts& probes);

  // Whether each running member has written a backup after `since`. Throws Violation if that takes too long.
  // REQUIRES: the cluster is healed and has a majority.
  bool AreCurrent(const World& world, SimTime since) const;

 private:
  void Check(const World& world, const SimNode& node, const std::string& path);

  std::map<SimTime, Revision> committed_;  // since when
  std::set<std::pair<NodeId, std::string>> seen_;
  std::map<NodeId, SimTime> written_;  // when the latest of a node was seen
  SimTime next_listing_;
  int restores_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_BACKUPS_H_
