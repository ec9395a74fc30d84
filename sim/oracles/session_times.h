// Sessions live for as long as they were promised, in true time: the cluster's time, which ends
// them, runs no faster than clocks do, also from one leader to the next; and while nothing is
// written, a leader writes one or two entries a second as long as a session or lease exists, one
// when it is due to expire, and no others. Judged as long as all clocks keep the bound.

#ifndef LOCKSTEP_SIM_ORACLES_SESSION_TIMES_H_
#define LOCKSTEP_SIM_ORACLES_SESSION_TIMES_H_

#include "core/raft/config.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

// Checks one node.
class SessionTimes {
 public:
  // The node does not lead, or nothing can be said of clocks.
  void Pass() { leads_ = false; }

  // The node leads, and has handled an input.
  void Leads(const Replica& replica, const raft::Config& config, SimTime now);

 private:
  static void CheckClusterTime(const raft::Node& node, SimTime now);
  void LookAtEntries(const Replica& replica);

  bool leads_ = false;
  Term term_;
  Index applied_;
  Index last_;       // of the log
  SimTime silent_;   // since then the log is as it is, and all of it is applied
  SimTime due_;      // the next entry; before the beginning if not reckoned
  SimTime overdue_;  // it was seen to be; Never() if it is not
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_SESSION_TIMES_H_
