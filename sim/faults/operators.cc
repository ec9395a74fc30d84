// What operators do: ask the cluster for other members or another leader (world/operator.h), and
// try machines by themselves.

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

void Ask(Strike& strike) {
  strike.at.operators.Ask(strike.fault.kind, strike.id, strike.fault.group);
}

}  // namespace

std::vector<FaultRow> OperatorFaults() {
  return {
      // `node` is asked for a checkpoint.
      {.kind = FaultKind::kCheckpoint,
       .name = "checkpoint",
       .node = true,
       .begin = [](Strike& strike) { strike.node().RequestCheckpoint(); }},
      // The next spare machine is added.
      {.kind = FaultKind::kJoin, .name = "join", .in_company = true, .begin = Ask},
      // The same, in the place of `node`.
      {.kind = FaultKind::kReplace,
       .name = "replace",
       .node = true,
       .in_company = true,
       .begin = Ask},
      // `node` is removed.
      {.kind = FaultKind::kLeave, .name = "leave", .node = true, .in_company = true, .begin = Ask},
      // `node` is to be a learner.
      {.kind = FaultKind::kDemote,
       .name = "demote",
       .node = true,
       .in_company = true,
       .begin = Ask},
      // `node` is to be a voter.
      {.kind = FaultKind::kPromote,
       .name = "promote",
       .node = true,
       .in_company = true,
       .begin = Ask},
      // `node` is to lead; whoever leads: the best other one.
      {.kind = FaultKind::kTransfer,
       .name = "transfer",
       .node = true,
       .in_company = true,
       .begin =
           [](Strike& strike) {
             strike.at.operators.Ask(strike.fault.kind, NodeId{strike.fault.node}, 0);
           }},
      // `node` gets another priority.
      {.kind = FaultKind::kPrefer,
       .name = "prefer",
       .node = true,
       .in_company = true,
       .begin = Ask},
      // `node` is restarted with another peer port.
      {.kind = FaultKind::kMove, .name = "move", .node = true, .in_company = true, .begin = Ask},
      // The members in `group` are to be voters, all others learners.
      {.kind = FaultKind::kReshape,
       .name = "reshape",
       .group = true,
       .in_company = true,
       .begin = Ask},
      // `node` was a cluster by itself before it first started here, and got `amount` writes; its
      // disk is emptied when the fault ends.
      {.kind = FaultKind::kTriedAlone,
       .name = "tried-alone",
       .node = true,
       .lasts = true,
       .amount = "writes",
       .amount_min = 0,
       .amount_max = 1000,
       .harms_node = true,
       .in_company = true,
       .begin = [](Strike& strike) { strike.node().TryAlone(strike.Count()); },
       .end =
           [](Strike& strike) {
             if (strike.node().was_tried_alone()) {
               strike.nemesis.Crash(strike.node(), {}, &SimNode::ForgetTrial);
             }
           }},
  };
}

}  // namespace lockstep::sim
