// Who leads goes on leading while nothing is wrong: whoever deposes a leader for nothing stops the
// cluster for a moment, again and again.

#ifndef LOCKSTEP_SIM_ORACLES_REIGN_H_
#define LOCKSTEP_SIM_ORACLES_REIGN_H_

#include <string>

#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

// Checks one node.
class Reign {
 public:
  Reign(NodeId node, Duration election_timeout)
      : node_(node), election_timeout_(election_timeout) {}

  void Elected(SimTime now) {
    since_ = now;
    hands_over_ = false;
  }
  // It has begun to hand leadership over, as it may for many reasons.
  void HandsOver() { hands_over_ = true; }

  // It leads no more. Throws Violation if everything was in order (`quiet`), and others had had the
  // time to notice that it leads.
  void SteppedDown(const std::string& why, bool quiet, SimTime now) const;

 private:
  NodeId node_;
  Duration election_timeout_;
  SimTime since_;
  bool hands_over_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_REIGN_H_
