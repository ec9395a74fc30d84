// Checks the scheduled backups that nodes write to their disks (Settings::backup_interval_us). Each must restore to
// committed data and include everything committed before the time in its name. A healed cluster must write new ones.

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

class Cluster;
class ProcedureRunner;

class Backups {
 public:
  // Finds and checks new backups. Must be called after each event.
  void Poll(Cluster& cluster, ProcedureRunner& procedures);

  // Whether each running member has written a backup after `since`. Throws Violation if that takes too long.
  // REQUIRES: the cluster is healed and has a majority.
  bool AreCurrent(const Cluster& cluster, SimTime since) const;

 private:
  void Check(const Cluster& cluster, const SimNode& node, const std::string& path,
             ProcedureRunner& procedures);

  std::map<SimTime, Revision> committed_;  // revisions by commit time
  std::set<std::pair<NodeId, std::string>> seen_;
  std::map<NodeId, SimTime> written_;       // when each node's latest backup was found
  std::map<NodeId, Duration> clock_leads_;  // the most that each machine's wall clock was ahead
  SimTime next_listing_;
  int restores_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_BACKUPS_H_
