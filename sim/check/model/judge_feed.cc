// Forwards the nodes' events to the Judge, except those of a node with a foreign identity.

#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

class JudgeFeed : public Checker {
 public:
  JudgeFeed(const CheckContext& context, Judge& judge) : Checker(context), mutable_judge_(judge) {}

  void ClockChanged(const SimNode& node) override {
    const std::int64_t bound = context_.settings.clock_drift_ppm;
    if (node.clock().WhenCaughtUp(node.now()) > node.now()) {
      mutable_judge_.clocks().WasSetBack();
    }
    mutable_judge_.clocks().IsNow(node.id(), node.clock().HasGainedMoreThan(bound),
                                  node.clock().HasLostMoreThan(bound));
  }
  void IdentityChanged(const SimNode& node) override {
    if (node.has_foreign_identity()) {
      mutable_judge_.SawAnother();
    }
  }
  void DataAltered(const SimNode& node) override {
    mutable_judge_.Altered(node.id(), node.has_altered_data());
  }

  void Loaded(const SimNode& node, const StoredState& stored) override {
    if (node.disk().may_have_lost_transactions()) {
      if (stored.log.base.index > stored.image.summary.applied_index) {
        return;  // it must refuse to start
      }
      mutable_judge_.MayHaveLostCheckpoints(node.id(), stored.image.summary);
    }
    if (std::exchange(reverts_[node.id()], node.disk().reverts()) != node.disk().reverts()) {
      mutable_judge_.Reverted(node.id(), stored);
    }
    if (!node.has_foreign_identity()) {
      mutable_judge_.Started(node.id(), stored, node.disk().forgot_by_lying());
    }
  }
  void Started(const SimNode& node) override {
    if (!node.has_foreign_identity()) {
      mutable_judge_.Configured(node.id(), RaftOf(node));
    }
  }

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    if (!node.has_foreign_identity()) {
      mutable_judge_.Heard(node.id(), message.from, node.replica());
    }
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

void Checkers::AddJudge(Judge& judge) { AddToAll<JudgeFeed>(judge); }

}  // namespace lockstep::sim
