#include "sim/check/checker.h"

#include <algorithm>
#include <optional>
#include <type_traits>
#include <variant>

namespace lockstep::sim {

Checkers::Checkers(const CheckContext& context, Judge& judge) : context_(context) {
  AddJudge(judge);
  AddElectionCheckers();
  AddLeadershipCheckers();
  AddReplicationCheckers();
  AddReadCheckers();
  AddCommandCheckers();
  AddRefusalCheckers();
  AddWatchCheckers();
  AddSessionCheckers();
  AddDigestCheckers();
  AddDiskCheckers();
  AddSnapshotCheckers();
  AddConfigurationCheckers();
  AddMemberChangeCheckers();
  AddStallCheckers();
  AddWriteCheckers();
  AddOutageCheckers();
  AddResourceCheckers();
  AddProbes();
}

bool Checker::MustAccept(const SimNode& node, const raft::Message& message) const {
  return IsAddressedTo(node, message) && message.from != message.to && !RaftOf(node).expelled() &&
         !judge_.WasAnother() && judge_.committed_membership().Find(message.to) != nullptr &&
         !IsForeign(node, message) && !LacksOrigin(node, message);
}

const raft::Progress* Checker::SenderProgress(const SimNode& node,
                                              const raft::Message& message) const {
  const raft::Progress* progress = RaftOf(node).progress(message.from);
  return progress != nullptr && message.term == RaftOf(node).current_term() &&
                 MustAccept(node, message)
             ? progress
             : nullptr;
}

bool HasEvent(const Effects& effects, raft::Event::Kind kind) {
  return std::ranges::any_of(effects.events,
                             [kind](const raft::Event& event) { return event.kind == kind; });
}

bool IsLive(const raft::Node& leader, NodeId member) {
  const raft::Progress* progress = leader.progress(member);
  return member == leader.config().id ||
         (progress != nullptr && progress->ever_heard() &&
          leader.now() < progress->last_contact() + leader.config().election_timeout);
}

bool IsAddressedTo(const SimNode& node, const raft::Message& message) {
  return message.cluster == node.config().raft.cluster && message.to == node.id() &&
         message.origin != kTwinOrigin;
}

bool IsForeign(const SimNode& node, const raft::Message& message) {
  return message.origin == kTwinOrigin || node.ran_standalone() ||
         !node.replica().node().WhyItWaits().empty() || IsRemovedOrReplaced(node, message);
}

bool IsRemovedOrReplaced(const SimNode& node, const raft::Message& message) {
  const raft::Node& raft = node.replica().node();
  const auto has_other_incarnation = [&](const raft::MembershipAt& at) {
    const raft::Member* sender = at.membership.Find(message.from);
    return sender != nullptr && sender->incarnation != Incarnation() &&
           sender->incarnation != message.incarnation;
  };
  return raft.committed_membership().membership.IsRemoved(message.from) ||
         has_other_incarnation(raft.committed_membership()) ||
         has_other_incarnation(raft.membership());
}

bool LacksOrigin(const SimNode& node, const raft::Message& message) {
  return message.origin == Origin() &&
         node.replica().node().committed_membership().membership.origin != Origin();
}

std::optional<kv::Command> CommandOf(const Request& request) {
  return std::visit(
      [](const auto& body) -> std::optional<kv::Command> {
        if constexpr (std::is_constructible_v<kv::Command, decltype(body)>) {
          return body;
        } else {
          return std::nullopt;
        }
      },
      request.body);
}

}  // namespace lockstep::sim
