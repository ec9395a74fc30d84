// A node goes by the last configuration in its log (§4.1). A leader makes an origin the cluster's only
// after a committed proposal, and whoever has another origin is known for a stranger.

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "sim/base/violation.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

// Of the entries up to `last`. REQUIRES: `last` is not before what is applied.
void CheckIsLastConfiguration(const SimNode& node, const char* which,
                              const raft::MembershipAt& used, Index last) {
  const Replica& replica = node.replica();
  std::optional<raft::MembershipAt> in_log;
  for (Index index = last; !in_log && index > replica.machine().applied_index();
       index = index.Previous()) {
    const raft::Entry& entry = replica.node().log().At(index);
    if (entry.kind == raft::EntryKind::kMembership) {
      in_log = raft::MembershipAt{index, *raft::DecodeMembership(entry.payload.view())};
    }
  }
  const raft::MembershipAt& expected = in_log ? *in_log : replica.machine().membership();
  if (used != expected) {
    throw Violation(
        "members are those of the log",
        absl::StrCat("node ", node.id().value, " uses a configuration of index ", used.index.value,
                     " as its ", which, " one, but must use the one that its log has at index ",
                     expected.index.value),
        {{.kind = Evidence::Kind::kAppended, .node = node.id(), .index = expected.index},
         {.kind = Evidence::Kind::kLed, .term = replica.node().current_term()},
         {.kind = Evidence::Kind::kSent, .node = node.id()}});
  }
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
    CheckIsLastConfiguration(node, "latest", latest, raft.log().last_index());
    CheckIsLastConfiguration(node, "committed", raft.committed_membership(), raft.commit_index());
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
