#include "sim/rules/rule.h"

#include <algorithm>

#include "sim/base/violation.h"
#include "sim/oracles/senders.h"

namespace lockstep::sim {

void Break(const char* property, const SimNode& node, const std::string& what) {
  throw Violation(property, "node " + std::to_string(node.id().value) + " " + what,
                  {{.kind = Evidence::Kind::kSent, .node = node.id()}});
}

bool MustHeed(const RuleContext& context, const SimNode& node, const raft::Message& message) {
  const raft::Node& raft = RaftOf(node);
  return message.cluster == raft.config().cluster && message.to == raft.config().id &&
         message.from != message.to && !raft.expelled() && !context.judge.WasAnother() &&
         context.judge.committed_membership().Find(message.to) != nullptr &&
         !IsStranger(node, message) && !LacksOrigin(node, message);
}

const raft::Progress* SenderOf(const RuleContext& context, const SimNode& node,
                               const raft::Message& message) {
  const raft::Progress* progress = RaftOf(node).progress(message.from);
  return progress != nullptr && message.term == RaftOf(node).current_term() &&
                 MustHeed(context, node, message)
             ? progress
             : nullptr;
}

bool IsLive(const raft::Node& leader, NodeId member) {
  const raft::Progress* progress = leader.progress(member);
  return member == leader.config().id ||
         (progress != nullptr && progress->ever_heard() &&
          leader.now() < progress->last_contact() + leader.config().election_timeout);
}

bool HasEvent(const Effects& effects, raft::Event::Kind kind) {
  return std::any_of(effects.events.begin(), effects.events.end(),
                     [kind](const raft::Event& event) { return event.kind == kind; });
}

}  // namespace lockstep::sim
