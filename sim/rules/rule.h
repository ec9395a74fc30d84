// A rule is an oracle that judges single steps of a node, as a listener of its machine. It finds the
// step that breaks what docs/internals/consensus.md says, whether or not any damage follows.

#ifndef LOCKSTEP_SIM_RULES_RULE_H_
#define LOCKSTEP_SIM_RULES_RULE_H_

#include <memory>
#include <string>
#include <vector>

#include "core/raft/message.h"
#include "core/raft/node.h"
#include "sim/base/quiet.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/oracles/judge.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// What rules know of the world. The judge has been told of a step before they are.
struct RuleContext {
  const Settings& settings;
  const Judge& judge;
  const Quiet& quiet;
  const Network& network;
  const std::vector<std::unique_ptr<SimNode>>& nodes;
};

using Rule = std::unique_ptr<NodeListener>;

// For all nodes together.
Rule MakeTermRule();
Rule MakeBootstrapDecisionRule(const RuleContext& context);

// For one node. Each is described in its file.
Rule MakeVoteRule(const RuleContext& context);
Rule MakeElectionTimerRule();
Rule MakeFastElectionRule(const RuleContext& context);
Rule MakeReplicationRule(const RuleContext& context);
Rule MakeFlowControlRule(const RuleContext& context);
Rule MakeReadOrderRule(const RuleContext& context);
Rule MakeBoundedWorkRule();
Rule MakeCompactionRule();
Rule MakeLogFileRule();
Rule MakeSnapshotRule();
Rule MakeConfigurationRule(const RuleContext& context);
Rule MakeDigestRule(const RuleContext& context);
Rule MakeStrangerReportRule();
Rule MakeRefusalRule();
Rule MakeMemberChangeRule();
Rule MakeReadResultRule(const RuleContext& context);
Rule MakeStateMachineRule(const RuleContext& context);
Rule MakeWaiterRule(const RuleContext& context);
Rule MakeSizeRule(const RuleContext& context);
Rule MakeBacklogRule(const RuleContext& context);

// ---- For the rules

// Throws Violation: "node N " and `what`.
[[noreturn]] void Break(const char* property, const SimNode& node, const std::string& what);

// REQUIRES: node.running(), as all below.
inline const raft::Node& RaftOf(const SimNode& node) { return node.replica().node(); }

// Whether the node has no excuse to ignore the message, apart from its term.
bool MustHeed(const RuleContext& context, const SimNode& node, const raft::Message& message);

// What the node knows of the sender, if it leads the term of the message and must heed it; else null.
const raft::Progress* SenderOf(const RuleContext& context, const SimNode& node,
                               const raft::Message& message);

// Whether the leader has heard from the member within an election timeout.
bool IsLive(const raft::Node& leader, NodeId member);

bool HasEvent(const Effects& effects, raft::Event::Kind kind);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_RULES_RULE_H_
