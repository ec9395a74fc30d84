// A node goes by the last configuration in its log (§4.1). A leader makes an origin the cluster's only
// after a committed proposal, and whoever has another origin is known for a stranger.

#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

// Of the entries up to `last`. REQUIRES: `last` is not before what is applied.
bool IsLastConfiguration(const raft::MembershipAt& configuration, const Replica& replica,
                         Index last) {
  for (Index index = last; index > replica.machine().applied_index(); index = index.Previous()) {
    const raft::Entry& entry = replica.node().log().At(index);
    if (entry.kind == raft::EntryKind::kMembership) {
      return configuration ==
             raft::MembershipAt{index, *raft::DecodeMembership(entry.payload.view())};
    }
  }
  return configuration == replica.machine().membership();
}

class ConfigurationRule : public NodeListener {
 public:
  explicit ConfigurationRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode& node) override { before_ = RaftOf(node).membership(); }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    const Origin own = raft.membership().membership.origin;
    if (own != Origin() && message.origin != Origin() && message.origin != own &&
        message.cluster == raft.config().cluster && message.to == raft.config().id &&
        !raft.expelled() && !std::holds_alternative<raft::Refused>(message.body) &&
        raft.claims().Find(message.from, message.incarnation) == nullptr) {
      Break("clusters founded apart stay apart", node,
            absl::StrCat("did not treat node ", message.from.value,
                         " as a node of another cluster, but its message has origin ",
                         message.origin.value, " instead of ", own.value));
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (context_.judge.promises_are_void() ||
        (!effects.write.has_value() && !effects.membership.has_value())) {
      return;
    }
    const raft::MembershipAt& latest = raft.membership();
    if (!IsLastConfiguration(latest, node.replica(), raft.log().last_index()) ||
        !IsLastConfiguration(raft.committed_membership(), node.replica(), raft.commit_index())) {
      Break("members are those of the log", node,
            absl::StrCat("uses the configurations of index ", latest.index.value, " (latest) and ",
                         raft.committed_membership().index.value,
                         " (committed), but those are not the last ones in its log"));
    }
    if (latest.index == before_.index) {
      return;
    }
    const raft::MembershipAt before = std::exchange(before_, latest);
    const Origin origin = latest.membership.origin;
    if (raft.role() == Role::kLeader && origin != before.membership.origin &&
        (origin != before.membership.proposed_origin || before.index > raft.commit_index())) {
      Break("a cluster has one origin", node,
            absl::StrCat("set the cluster's origin to ", origin.value, " at index ",
                         latest.index.value, ", but no committed configuration had proposed it"));
    }
  }

 private:
  const RuleContext context_;
  raft::MembershipAt before_;
};

}  // namespace

Rule MakeConfigurationRule(const RuleContext& context) {
  return std::make_unique<ConfigurationRule>(context);
}

}  // namespace lockstep::sim
