// What operators do: ask the cluster for other members or another leader (world/operator.h), and
// try and recover machines by themselves.

#include "sim/clients/recovery_drill.h"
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
      // The members in `group` are to be voters, all others learners.
      {.kind = FaultKind::kReshape,
       .name = "reshape",
       .group = true,
       .in_company = true,
       .begin = Ask},
      // They make a new cluster from a copy of the files of `node`, with the power cut at the
      // `amount`-th change.
      {.kind = FaultKind::kRecover,
       .name = "recover",
       .node = true,
       .amount = "change",
       .amount_min = 1,
       .amount_max = kMany,
       .draw_amount = [](Random& random, const Settings&) { return random.Between(1, 80); },
       .begin =
           [](Strike& strike) {
             SimNode& node = strike.node();
             const Targets& targets = strike.at;
             if (!node.is_another() &&
                 RehearseRecovery(strike.id, node.disk(), targets.plan.settings, strike.Count(),
                                  targets.judge, Random(strike.Count()))) {
               targets.probes.Count(Probe::kRecovered);
             }
           }},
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
