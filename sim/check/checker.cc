#include "sim/check/checker.h"

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <type_traits>
#include <utility>
#include <variant>

namespace lockstep::sim {
namespace {

// Forwards the nodes' events to the Judge, except those of a node with a foreign identity.
class JudgeFeed : public Checker {
 public:
  JudgeFeed(const CheckContext& context, Judge& judge) : Checker(context), mutable_judge_(judge) {}

  void ClockChanged(const SimNode& node) override {
    const std::int64_t bound = context_.settings.clock_drift_ppm;
    if (node.clock().WhenCaughtUp(node.now()) > node.now()) {
      mutable_judge_.clocks().WasSetBack();
    }
    mutable_judge_.clocks().IsNow(node.number(), node.clock().HasGainedMoreThan(bound),
                                  node.clock().HasLostMoreThan(bound));
  }
  void IdentityChanged(const SimNode& node) override {
    if (node.has_foreign_identity()) {
      mutable_judge_.SawAnother();
    }
  }
  void DataAltered(const SimNode& node) override {
    if (node.has_altered_data() || (HasReference(node) && judge_.HasSeenAlteredData())) {
      mutable_judge_.Altered(node.id(), node.has_altered_data());
    }
  }

  void Loaded(const SimNode& node, const StoredState& stored) override {
    if (node.has_foreign_identity()) {
      return;
    }
    if (judge_.is_restored()) {
      return mutable_judge_.Started(node.id(), stored);  // its disk's faults were the old cluster's
    }
    if (node.disk().may_have_lost_transactions()) {
      if (stored.log.base.index > stored.image.summary.applied_index) {
        return;  // it must refuse to start
      }
      mutable_judge_.MayHaveLostCheckpoints(node.id(), stored.image.summary);
    }
    if (std::exchange(reverts_[node.number()], node.disk().reverts()) != node.disk().reverts()) {
      mutable_judge_.Reverted(node.id(), stored);
    }
    mutable_judge_.Started(node.id(), stored, node.disk().forgot_by_lying());
  }
  void Started(const SimNode& node) override {
    if (!node.has_foreign_identity()) {
      mutable_judge_.Configured(node.id(), RaftOf(node));
    }
  }

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    if (node.has_foreign_identity()) {
      return;
    }
    mutable_judge_.Heard(node.id(), message.from, node.replica());
    if (!IsAddressedTo(node, message) || message.term != RaftOf(node).current_term()) {
      return;
    }
    if (const auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
      mutable_judge_.HeardRound(node.id(), message.term, append->round);
    } else if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      mutable_judge_.HeardRound(node.id(), message.term, snapshot->round);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (node.has_foreign_identity()) {
      return;
    }
    mutable_judge_.Now(node.now());
    if (effects.write.has_value()) {
      mutable_judge_.Wrote(node.id(), *effects.write);
    }
    mutable_judge_.Stepped(node.id(), node.replica());
    if (effects.membership.has_value()) {
      mutable_judge_.Configured(node.id(), RaftOf(node));
    }
    if (HasEvent(effects, raft::Event::Kind::kBecamePreCandidate)) {
      mutable_judge_.Campaigns(node.id());
    }
  }
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (!node.has_foreign_identity()) {
      mutable_judge_.Sent(message);
    }
  }

  void StoresLog(const SimNode& node, std::span<const raft::Write> writes) override {
    if (!node.has_foreign_identity()) {
      mutable_judge_.StoringLog(node.id(), writes);
    }
  }
  void LogStored(const SimNode& node, WriteId) override {
    if (!node.has_foreign_identity()) {
      mutable_judge_.LogStored(node.id());
    }
  }
  void StoresState(const SimNode& node, const StateWork& work) override {
    if (!node.has_foreign_identity() && work.summary.has_value()) {
      mutable_judge_.StoringState(node.id(), *work.summary);
    }
  }
  void StateStored(const SimNode& node, const StateWork& work,
                   const PartOutcome& outcome) override {
    if (!node.has_foreign_identity() && work.summary.has_value()) {
      mutable_judge_.StateStored(node.id(), /*was_accepted=*/outcome.rejected.empty());
    }
  }

 private:
  Judge& mutable_judge_;
  std::map<NodeId, std::uint64_t> reverts_;  // each disk's count at the last start
};

}  // namespace

Checkers::Checkers(const CheckContext& context, Judge& judge) : context_(context) {
  AddToAll<JudgeFeed>(judge);
  AddLoadMeters();
  AddElectionCheckers();
  AddLeadershipCheckers();
  AddReplicationCheckers();
  AddClusterModeCheckers();
  AddReadCheckers();
  AddCommandCheckers();
  AddRefusalCheckers();
  AddRetentionCheckers();
  AddRevisionSkipCheckers();
  AddWatchCheckers();
  AddWatchCostCheckers();
  AddSessionCheckers();
  AddLeaseCheckers(judge);
  AddDigestCheckers();
  AddDiskCheckers();
  AddMaintenanceCheckers();
  AddSnapshotCheckers();
  AddConfigurationCheckers();
  AddMemberChangeCheckers();
  AddStallCheckers();
  AddWriteCheckers();
  AddWaitCheckers();
  AddOutageCheckers();
  AddHealthCheckers();
  AddResourceCheckers();
  AddUsageCheckers();
  AddProbes();
}

bool Checker::HasHadBacklog(const SimNode& node) const {
  return node.IsTouchedBy(Cause::kBacklog, RestTime(context_.settings));
}

bool Checker::HasForeignEnd(const SimNode& node, const raft::Message& message) const {
  if (!judge_.WasAnother()) {
    return false;
  }
  // The sender's disk may have been replaced since.
  const SimNode* const sender = FindNode(context_.nodes, message.from);
  return node.has_foreign_identity() || sender == nullptr || sender->has_foreign_identity() ||
         !sender->has_started() || sender->config().raft.incarnation != message.incarnation;
}

bool Checker::MustAccept(const SimNode& node, const raft::Message& message) const {
  return IsAddressedTo(node, message) && message.from != message.to && !RaftOf(node).expelled() &&
         !HasForeignEnd(node, message) &&
         judge_.committed_membership().Find(message.to) != nullptr && !IsForeign(node, message) &&
         !LacksOrigin(node, message);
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
