// A cluster without members of older releases is fully capable from its first leader on: no command
// enters the log before the latest cluster version, and no leader waits longer than an election
// timeout to write that version, whoever is absent.

#ifndef LOCKSTEP_SIM_ORACLES_BOOTSTRAP_H_
#define LOCKSTEP_SIM_ORACLES_BOOTSTRAP_H_

#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep::sim {

// Checks one node.
class Bootstrap {
 public:
  // The node's effects were taken. Throws Violation.
  void Stepped(const raft::Node& node);

 private:
  Term led_;
  Instant since_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_BOOTSTRAP_H_
