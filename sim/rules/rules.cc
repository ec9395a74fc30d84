#include "sim/rules/rules.h"

#include <utility>

namespace lockstep::sim {

void Rules::Watch(SimNode& node, const RuleContext& context) {
  if (bootstrap_ == nullptr) {
    bootstrap_ = MakeBootstrapDecisionRule(context);
  }
  node.AddListener(terms_.get());
  node.AddListener(bootstrap_.get());
  const auto add = [&](Rule rule) {
    node.AddListener(rule.get());
    rules_.push_back(std::move(rule));
  };
  add(MakeVoteRule(context));
  add(MakeElectionTimerRule());
  add(MakeFastElectionRule(context));
  add(MakeReplicationRule(context));
  add(MakeFlowControlRule(context));
  add(MakeReadOrderRule(context));
  add(MakeCompactionRule());
  add(MakeLogFileRule());
  add(MakeSnapshotRule());
  add(MakeConfigurationRule(context));
  add(MakeDigestRule(context));
  add(MakeStrangerReportRule());
  add(MakeRefusalRule());
  add(MakeMemberChangeRule());
  add(MakeReadResultRule(context));
  if (StateMachineOf(context.settings) != nullptr) {
    add(MakeStateMachineRule(context));
  }
  add(MakeWaiterRule(context));
  add(MakeSizeRule(context));
  add(MakeBacklogRule(context));
  add(MakeBoundedWorkRule());
}

}  // namespace lockstep::sim
