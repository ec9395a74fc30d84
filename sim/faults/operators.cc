// Operator actions: membership changes, leadership transfers (sim/workload/operator.h), and standalone runs.

#include <cstdint>
#include <string>

#include "core/kv/command/requests.h"
#include "sim/check/checker.h"
#include "sim/drills/lone_machine.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/node_services.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

void SubmitToOperator(ActiveFault& active) {
  active.targets.operators.Submit(active.fault.kind, active.id, active.fault.group);
}

// Runs the node as a single-node cluster, before the time of the plan begins.
void RunStandalone(ActiveFault& active) {
  SimNode& node = active.node();
  if (!node.MayRunStandalone()) {
    return;
  }
  const Plan& plan = active.targets.plan;
  Settings settings = DeployedSettings(1, 1);
  settings.application = plan.settings.application;
  settings.page_bytes = plan.settings.page_bytes;
  settings.sector_bytes = plan.settings.sector_bytes;
  settings.node_tasks = 0;
  LoneMachine machine(settings, Random(plan.seed).Child(node.id().value));
  SimNode& alone = machine.node();
  server::Settings flags = node.flags();
  std::erase_if(flags.members, [&node](const auto& each) { return each.first != node.id(); });
  flags.core = ReplicaConfigOf(settings, node.id());
  alone.Deploy(std::move(flags));
  alone.Start();
  bool is_done = machine.Run(Seconds(10), [&alone] {
    return alone.running() && alone.replica().machine().applied_index() != Index();
  });
  for (std::uint64_t i = 0; is_done && i < active.Count(); ++i) {
    // These are the clients' keys, so that a response from this data is detected.
    alone.services().context().dispatcher->Submit(
        kv::Transact{.transaction = kv::PutTransaction("k" + std::to_string(i % 10), "old")},
        kv::Credentials::Member(), Instant::Never(),
        [](const server::ReplyResult&, const auto&) {});
    is_done = machine.Run(Seconds(1),
                          [&] { return alone.replica().machine().revision().value == i + 2; });
  }
  if (!is_done) {
    Fail("drill-setup", node, "made no progress as a single-node cluster, but nothing is faulty");
  }
  node.AdoptStandaloneRun(alone.disk(), alone.replica().machine().revision());
}

FaultRow NodeRequestRow(FaultKind kind, const char* name, const char* help) {
  return {.kind = kind,
          .name = name,
          .help = help,
          .node = true,
          .only_in_scenarios = true,
          .begin = SubmitToOperator};
}

}  // namespace

std::vector<FaultRow> OperatorFaults() {
  return {
      {.kind = FaultKind::kCheckpoint,
       .name = "checkpoint",
       .help = "The node is asked for a checkpoint.",
       .node = true,
       .begin = [](ActiveFault& active) { active.node().Deliver(SimDriver::CheckpointRequest()); }},
      {.kind = FaultKind::kJoin,
       .name = "join",
       .help = "An operator adds the next spare machine, by `--join` or by etcd's `MemberAdd`.",
       .only_in_scenarios = true,
       .begin = SubmitToOperator},
      NodeRequestRow(FaultKind::kReplace, "replace",
                     "An operator replaces the node with the next spare machine."),
      NodeRequestRow(FaultKind::kLeave, "leave", "An operator removes the node."),
      NodeRequestRow(FaultKind::kDemote, "demote", "An operator makes the node a learner."),
      NodeRequestRow(FaultKind::kPromote, "promote", "An operator makes the node a voter."),
      {.kind = FaultKind::kTransfer,
       .name = "transfer",
       .help = "An operator transfers leadership to the node; with `node=leader`, to the best "
               "other one.",
       .node = true,
       .only_in_scenarios = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.operators.Submit(
                 active.fault.kind, active.fault.node == kCurrentLeader ? NodeId() : active.id, 0);
           }},
      NodeRequestRow(FaultKind::kPrefer, "prefer", "An operator gives the node another priority."),
      NodeRequestRow(FaultKind::kMove, "move",
                     "An operator restarts the node with another peer port."),
      {.kind = FaultKind::kReshape,
       .name = "reshape",
       .help = "An operator makes the group voters and all other members learners, in one step.",
       .group = true,
       .only_in_scenarios = true,
       .begin = SubmitToOperator},
      {.kind = FaultKind::kRunStandalone,
       .name = "tried-alone",
       .help = "The node was a single-node cluster with `writes` writes, and starts here with that "
               "data. Its disk is emptied when the fault ends.",
       .node = true,
       .lasts = true,
       .amount = {"writes", 0, 1000},
       .harms_node = true,
       .only_in_scenarios = true,
       .begin = RunStandalone,
       .end =
           [](ActiveFault& active) {
             if (active.node().ran_standalone()) {
               active.nemesis.Crash(active.node(), {}, &SimNode::DiscardStandaloneRun);
             }
           }},
  };
}

}  // namespace lockstep::sim
