// All rules of a world (sim/rules/rule.h).

#ifndef LOCKSTEP_SIM_RULES_RULES_H_
#define LOCKSTEP_SIM_RULES_RULES_H_

#include <vector>

#include "core/types.h"
#include "sim/machine/node.h"
#include "sim/plan/plan.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {

// After so long without a request or a fault, a node's containers must be back at their base.
inline Duration RestTime(const Settings& settings) {
  return Microseconds(3 * settings.election_timeout_us);
}

class Rules {
 public:
  // Lets all rules judge the node. REQUIRES: this outlives it, and it has not started.
  void Watch(SimNode& node, const RuleContext& context);

 private:
  Rule terms_ = MakeTermRule();
  Rule bootstrap_;
  std::vector<Rule> rules_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_RULES_RULES_H_
