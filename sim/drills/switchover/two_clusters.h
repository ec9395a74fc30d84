// Two clusters on one network, and the faults of both and of the links between them.

#ifndef LOCKSTEP_SIM_DRILLS_SWITCHOVER_TWO_CLUSTERS_H_
#define LOCKSTEP_SIM_DRILLS_SWITCHOVER_TWO_CLUSTERS_H_

#include <array>
#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "sim/drills/deployment.h"
#include "sim/drills/switchover/ledger.h"

namespace lockstep::sim {

class TwoClusters : public Deployment {
 public:
  struct Shape {
    std::array<std::size_t, 2> members = {};  // by site
    bool has_etcd = false;                    // site 0 looks like etcd to site 1
    bool has_clock_faults = false;
    Duration watch_delay;  // between the two clusters
  };

  // The network behaves as in `plan` during faults. `plan` must outlive this.
  TwoClusters(const Shape& shape, const Plan& plan, Random random);

  const Shape& shape() const { return shape_; }
  HistoryLedger& ledger() { return ledger_; }
  using Deployment::calls;
  using Deployment::scheduler;
  using Deployment::steps;
  SimTime now() { return scheduler().now(); }

  std::vector<SimNode*> Members(Site site);
  std::vector<std::string> Addresses(Site site);
  // From now on, the other cluster reaches the members only at the returned addresses.
  std::vector<std::string> MoveToOtherPorts(Site site);
  SimNode& AnyMember(Site site, Random& random);
  // Returns a running member with the most applied entries, or null.
  SimNode* Newest(Site site);

  // Faults come at random for this long, and also at the requests of a switchover. Each ends by itself.
  void BeginFaults(Duration duration);
  bool has_faults() { return now() < faults_end_; }
  // Runs until all faults have ended.
  void EndFaults();
  void Separate(bool is_separated);
  // Runs until the messages in flight have arrived.
  void AwaitMessages();
  // The members stay down until StartAll().
  void KillAll(Site site);
  void StartAll(Site site);

 private:
  void ScheduleFault();
  void InjectFault();
  SimNode& Victim(Site site);
  void Crash(SimNode& node);
  void BreakLinks(Fault fault, Duration duration);
  // Calls `end` after `duration`, and lets EndFaults() wait for that.
  void EndAfter(Duration duration, std::function<void()> end);

  const Shape shape_;
  const Plan& main_plan_;
  Random random_;
  HistoryLedger ledger_;
  std::map<std::string, std::string> routes_;
  SimTime faults_end_;
  SimTime last_end_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SWITCHOVER_TWO_CLUSTERS_H_
