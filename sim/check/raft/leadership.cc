// Checks when a leader steps down, how it transfers leadership, and when it has a lease.

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

// A leader that has not heard from a majority of the voters for an election timeout steps down (§6.2). So does one
// that has committed a configuration in which it is no voter (§4.2.2).
class QuorumChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { term_ = {}; }

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    if (message.term == RaftOf(node).current_term() && IsAddressedTo(node, message)) {
      heard_[message.from] = RaftOf(node).now();
    }
  }

  void TimerHandled(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader) {
      return;
    }
    if (std::exchange(term_, raft.current_term()) != raft.current_term()) {
      heard_.clear();
    }
    const Duration timeout = raft.config().election_timeout;
    const auto hears = [&](NodeId voter) {
      return voter == node.id() ||
             raft.now() < heard_.try_emplace(voter, raft.now()).first->second + timeout;
    };
    if (const std::string lacks = LacksMajority(raft.membership().membership, hears);
        !lacks.empty()) {
      Fail("check-quorum", node, "still leads term ", term_,
           ", but must step down because it heard from only ", lacks, " in the last ",
           timeout.ns / 1000, " us");
    }
  }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() == Role::kLeader && !raft.membership().membership.IsVoter(node.id()) &&
        raft.membership().index <= raft.commit_index() &&
        raft.log().TermAt(raft.commit_index()) == raft.current_term()) {
      Fail("check-quorum", node, "still leads, but is no voter in its committed configuration");
    }
  }

 private:
  Term term_;  // the last term that the node led
  // The last contact in term_. A silent voter counts from its first check.
  std::map<NodeId, Instant> heard_;
};

// During a transfer (§3.10) a leader accepts no command, for at most an election timeout. Only the target campaigns
// as a transferee. A transfer needs a cause: a request, a priority, a disk with little space, or a stalled checkpoint.
class TransferChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    began_.reset();
    timeout_now_term_ = {};
    has_cause_ = false;
  }

  void RequestArrives(const SimNode&, const Request& request) override {
    has_cause_ |= std::holds_alternative<TransferLeadership>(request.body) ||
                  std::holds_alternative<raft::MembershipChange>(request.body);
  }

  void DiskSpaceArrives(const SimNode&, const DiskSpace& space) override {
    has_cause_ |= space.free_bytes != Disk::kPlenty;
  }

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    if (std::holds_alternative<raft::TimeoutNow>(message.body) && IsAddressedTo(node, message)) {
      timeout_now_term_ = std::max(timeout_now_term_, message.term);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const bool was_transferring =
        began_.has_value() && !HasEvent(effects, raft::Event::Kind::kTransferEnded);
    const auto is_command = [](const raft::Entry& entry) {
      return entry.kind == raft::EntryKind::kCommand;
    };
    if (was_transferring && effects.write.has_value() &&
        std::ranges::any_of(effects.write->entries, is_command)) {
      Fail("leadership-transfer", node,
           "appended a command, but must refuse commands during a leadership transfer");
    }
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kTransferBegan) {
        began_ = RaftOf(node).now();
        const raft::Member* const target = RaftOf(node).membership().membership.Find(event.peer);
        if (!has_cause_ && (target == nullptr || target->priority == 0) &&
            !(HasHadBacklog(node) && HasEvent(effects, raft::Event::Kind::kCheckpointStalled))) {
          Fail("leadership-transfer", node, "began to transfer leadership without a cause");
        }
      } else if (event.kind == raft::Event::Kind::kTransferEnded) {
        began_.reset();
      }
    }
  }

  void TimerHandled(const SimNode& node) override {
    const Duration timeout = node.config().raft.election_timeout;
    if (began_.has_value() && RaftOf(node).now() >= *began_ + timeout && !node.crash_is_due()) {
      Fail("leadership-transfer", node, "has been transferring leadership for ",
           (RaftOf(node).now() - *began_).ns / 1000, " us, but must abort the transfer after ",
           timeout.ns / 1000, " us");
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (const auto* vote = std::get_if<raft::RequestVote>(&message.body);
        vote != nullptr && vote->transfer && timeout_now_term_.Next() != message.term) {
      Fail(
          "leadership-transfer", node, "campaigned in term ", message.term,
          " as the target of a leadership transfer, but received no TimeoutNow in the term before");
    }
  }

 private:
  std::optional<Instant> began_;
  Term timeout_now_term_;   // the term of the latest TimeoutNow
  bool has_cause_ = false;  // since the process started
};

// While all clocks keep their bound, no node is elected during a leader's lease, and a majority's promises are a lease.
class LeaderLeaseChecker : public Checker {
 public:
  using Checker::Checker;

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader || node.has_foreign_identity() ||
        !judge_.clocks().LeasesHold()) {
      return;
    }
    CheckPromisesCount(node);
    if (raft.current_term() <= latest_) {
      return CheckExclusive(node);
    }
    latest_ = raft.current_term();
    for (const std::unique_ptr<SimNode>& each : context_.nodes) {
      CheckExclusive(*each);
    }
  }

 private:
  void CheckExclusive(const SimNode& node) const {
    if (!node.running() || node.has_foreign_identity() || RaftOf(node).current_term() >= latest_ ||
        !node.driver().HoldsLease()) {
      return;
    }
    const Term term = RaftOf(node).current_term();
    Fail("leader-lease", {when::Led(NodeId(), latest_), when::Led(node.id(), term)}, node.id(),
         "still holds the leader lease of term ", term,
         ", but another node was elected leader of term ", latest_);
  }

  static void CheckPromisesCount(const SimNode& node) {
    const raft::Node& raft = RaftOf(node);
    const Instant local = node.LocalTime();
    if (!raft.config().lease_reads || raft.transfer_voids_lease() ||
        raft.log().TermAt(raft.commit_index()) != raft.current_term() || raft.LeaseEnd() > local) {
      return;
    }
    // All promises are void once its clock steps back. A leader that needs none has no lease then either.
    bool is_promised = false;
    const auto has_promised = [&](NodeId id) {
      const raft::Progress* progress = raft.progress(id);
      const bool has = progress != nullptr && progress->promised_until() > local;
      is_promised |= has;
      return has || id == node.id();
    };
    if (LacksMajority(raft.membership().membership, has_promised).empty() && is_promised) {
      Fail("leader-lease", node,
           "holds no leader lease, but a majority of voters has granted one that has not expired");
    }
  }

  Term latest_;  // the highest term that has had a leader
};

// A leader relies on a follower's promise for no longer than clock drift allows, and on none once it has asked
// another node to campaign. This needs no election to show a lease that is too long.
class PromiseChecker : public Checker {
 public:
  using Checker::Checker;

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    before_ = PromisedUntil(node, message.from);
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const Instant until = PromisedUntil(node, message.from);
    const auto* const reply = std::get_if<raft::AppendEntriesReply>(&message.body);
    if (until <= before_ || reply == nullptr) {
      return;
    }
    const Duration margin = reply->promise / 1'000'000 * node.config().raft.clock_drift_ppm;
    if (until > RaftOf(node).now() + (reply->promise - margin)) {
      Fail("leader-lease", node, "relies on node ", message.from, " for ",
           (until - RaftOf(node).now()).ns / 1000, " us, but its promise less the clock drift is ",
           (reply->promise - margin).ns / 1000, " us");
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (std::holds_alternative<raft::TimeoutNow>(message.body) &&
        message.term == RaftOf(node).current_term() &&
        RaftOf(node).LeaseEnd() > RaftOf(node).now()) {
      Fail("leader-lease", node, "keeps its lease, but has asked node ", message.to,
           " to campaign");
    }
  }

 private:
  static Instant PromisedUntil(const SimNode& node, NodeId follower) {
    const raft::Progress* const progress = RaftOf(node).progress(follower);
    return progress == nullptr ? Instant() : progress->promised_until();
  }

  Instant before_;
};

}  // namespace

void Checkers::AddLeadershipCheckers() {
  AddToEach<QuorumChecker>();
  AddToEach<TransferChecker>();
  AddToAll<LeaderLeaseChecker>();
  if (context_.settings.lease_reads != 0) {
    AddToEach<PromiseChecker>();
  }
}

}  // namespace lockstep::sim
