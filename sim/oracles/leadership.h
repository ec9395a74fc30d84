// What a leader owes others beside safety: it goes by what they say, and lets time pass.
// Each of these looks like a slow cluster if it is wrong, and like nothing
// to clients.

#ifndef LOCKSTEP_SIM_ORACLES_LEADERSHIP_H_
#define LOCKSTEP_SIM_ORACLES_LEADERSHIP_H_

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "sim/base/sim_time.h"
#include "sim/oracles/clock_bounds.h"
#include "sim/oracles/session_times.h"

namespace lockstep::sim {

class SimNode;

class Leadership {
 public:
  explicit Leadership(std::size_t nodes) : leaders_(nodes) {}

  // `node`, one of `nodes`, runs and has handled an input.
  void Look(SimNode& node, const std::vector<std::unique_ptr<SimNode>>& nodes,
            const ClockBounds& clocks, SimTime now);

  // An operator is told of a change of members: it is over, and no vote of a machine that was
  // removed is needed any more.
  static void CheckAnswer(NodeId node, const Reply& reply);

 private:
  struct Leader {
    Instant shown;           // by its clock, the most so far
    bool went_back = false;  // that clock, in this term or just before
    bool leads = false;
    Term term;
    SessionTimes session_times;
    // Followers whose disks it takes for full, though they are not.
    struct Wronged {
      SimTime since;
      std::optional<Instant> long_ago;  // what its clock showed when that had lasted for long
    };
    std::map<NodeId, Wronged> wronged;
  };

  std::vector<Leader> leaders_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_LEADERSHIP_H_
