// Every read, whatever its consistency, shows what was committed: all its keys as they were at the
// revision that it names. A running node never shows an earlier revision than it had shown when it was asked.

#ifndef LOCKSTEP_SIM_ORACLES_READ_STATES_H_
#define LOCKSTEP_SIM_ORACLES_READ_STATES_H_

#include "core/replica.h"
#include "core/types.h"
#include "sim/oracles/asked_read.h"
#include "sim/oracles/reference.h"

namespace lockstep::sim {

// Checks one node.
class ReadStates {
 public:
  // The process is gone. What the next one may serve is judged in restarts.h.
  void Stopped() { shown_ = {}; }

  // The node has answered. Throws Violation if that is not a state of the data, or an earlier one.
  void Answered(NodeId node, const AskedRead& asked, const ReadResult& result,
                const Reference& reference);
  Revision shown() const { return shown_; }  // the highest so far

 private:
  Revision shown_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_READ_STATES_H_
