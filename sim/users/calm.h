// When the cluster was last busy without a fault: a member lagged or had no leader, leadership was
// transferred, or a request exceeded a limit that the plan has lowered. Users demand prompt responses
// only after that.

#ifndef LOCKSTEP_SIM_USERS_CALM_H_
#define LOCKSTEP_SIM_USERS_CALM_H_

#include <memory>
#include <vector>

#include "core/replica.h"
#include "core/request.h"
#include "sim/base/sim_time.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/oracles/judge.h"

namespace lockstep::sim {

class Calm final : public NodeListener {
 public:
  // REQUIRES: the arguments outlive this.
  Calm(const Judge& judge, const std::vector<std::unique_ptr<SimNode>>& nodes)
      : judge_(judge), nodes_(nodes) {}

  SimTime since() const { return since_; }

  // Whether the member has a leader and few entries to wait for. With tiny messages it may lag for
  // longer than any timeout. REQUIRES: node.running().
  bool IsInStep(const SimNode& node) const;

  void EffectsTaken(const SimNode& node, const Effects& effects) override;
  void Answers(const SimNode& node, const Reply& reply) override;

 private:
  const Judge& judge_;
  const std::vector<std::unique_ptr<SimNode>>& nodes_;
  SimTime since_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_USERS_CALM_H_
