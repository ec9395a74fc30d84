// A member whose disk stalls harms only itself.

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "sim/check/checker.h"
#include "sim/check/model/disk_lag.h"

namespace lockstep::sim {
namespace {

// A leader's own ticks are empty transactions.
bool IsClientTransaction(const raft::Entry& entry) {
  kv::Credentials credentials;
  const std::optional<kv::Command> command =
      entry.kind == raft::EntryKind::kCommand
          ? kv::DecodeCommand(entry.payload.view(), &credentials)
          : std::nullopt;
  const auto* const transact = command ? std::get_if<kv::Transact>(&*command) : nullptr;
  return transact != nullptr && !transact->transaction.then.empty();
}

bool HasLiveSuccessor(const raft::Node& leader) {
  const auto& members = leader.membership().membership.members;
  return std::ranges::any_of(members, [&leader](const auto& each) {
    return each.second.voter && each.first != leader.config().id && IsLive(leader, each.first);
  });
}

// Checks backlog_bytes_max and disk_stall_timeout at a leader with a slow checkpoint. It appends no transaction, from
// whichever member, so its memory stays bounded. It begins a leadership transfer, so the cluster does not stall.
// Any other member refuses transactions after that timeout, so that its clients move.
class BacklogChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    state_ = {.last_step = RaftOf(node).now()};
    RecordCause(node);
  }

  void StateStored(const SimNode&, const StateWork& work, const PartOutcome&) override {
    if (std::holds_alternative<Checkpoint>(work.write)) {
      state_.in_flight.reset();
      state_.withholds_after.reset();
      state_.blocked_since = state_.backlog_since = Instant::Never();
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader && request.forwards &&
        std::holds_alternative<kv::Transact>(request.body) &&
        raft.now() - std::min(raft.now(), state_.backlog_since) >=
            raft.config().disk_stall_timeout) {
      state_.must_refuse.insert(request.id);
    }
  }

  void Responds(const SimNode&, const Reply& reply) override { state_.must_refuse.erase(reply.id); }

  void StepDone(const SimNode& node) override {
    if (!state_.must_refuse.empty()) {
      Fail("disk-stall", node, "holds request ", state_.must_refuse.begin()->value,
           ", but must refuse it because its checkpoint is stalled");
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (HasEvent(effects, raft::Event::Kind::kCheckpointStalled) &&
        raft.now() - state_.began < raft.config().disk_stall_timeout) {
      Fail("disk-stall", node, "reported a stalled checkpoint before the timeout");
    }
    if (raft.role() != Role::kLeader || raft.is_transferring() ||
        HasEvent(effects, raft::Event::Kind::kTransferBegan) ||
        HasEvent(effects, raft::Event::Kind::kBecameLeader)) {
      state_.blocked_since = Instant::Never();
    }
    if (state_.blocked_since != Instant::Never()) {
      CheckBlocked(node, effects);
    } else {
      state_.due_since = Instant::Never();
    }
    for (const StateWrite& write : effects.state_writes) {
      if (const auto* const checkpoint = std::get_if<Checkpoint>(&write)) {
        state_.in_flight = checkpoint->deltas.back().summary.applied_index;
        state_.began = state_.last_step;
      }
    }
    if (raft.role() == Role::kLeader && !raft.is_transferring() && HasBacklog(node)) {
      state_.blocked_since = std::min(state_.blocked_since, raft.now());
    }
    state_.backlog_since =
        HasBacklog(node) ? std::min(state_.backlog_since, raft.now()) : Instant::Never();
    if (state_.withholds_after.has_value() && raft.durable_index() > *state_.withholds_after) {
      Fail("disk-stall", node, "took index ", raft.durable_index(),
           " as stored, but has applied more than twice ", node.config().backlog_bytes_max,
           " bytes since its checkpoint began");
    }
    const bool withholds = raft.role() != Role::kLeader && HasBacklog(node, 2);
    state_.withholds_after = withholds ? std::optional(raft.durable_index()) : std::nullopt;
    state_.last_step = raft.now();
    RecordCause(node);
  }

 private:
  // Pacing begins at a sixteenth of the limit.
  void RecordCause(const SimNode& node) {
    const bool is_paced =
        state_.in_flight && (node.has_foreign_identity() || judge_.promises_are_void() ||
                             16 * judge_.canonical().BytesBetween(
                                      *state_.in_flight, node.replica().machine().applied_index()) >
                                 node.config().backlog_bytes_max);
    SetCause(backlog_, node, is_paced);
  }

  bool HasBacklog(const SimNode& node, std::uint64_t times = 1) const {
    const Index applied = node.replica().machine().applied_index();
    return state_.in_flight && !node.has_foreign_identity() && !judge_.promises_are_void() &&
           judge_.canonical().BytesBetween(*state_.in_flight, applied) / times >
               node.config().backlog_bytes_max;
  }

  void CheckBlocked(const SimNode& node, const Effects& effects) {
    const raft::Node& raft = RaftOf(node);
    if (effects.write && std::ranges::any_of(effects.write->entries, IsClientTransaction)) {
      Fail("disk-stall", node, "appended a transaction, but has applied more than ",
           node.config().backlog_bytes_max, " bytes since its checkpoint began");
    }
    // The product checks when a timer expires, which a pause of the process delays by one step.
    const bool is_due = raft.now() >= state_.blocked_since + raft.config().disk_stall_timeout &&
                        HasLiveSuccessor(raft);
    state_.due_since = is_due ? std::min(state_.due_since, raft.now()) : Instant::Never();
    if (is_due && state_.last_step > state_.due_since + raft.config().election_timeout) {
      Fail("disk-stall", node, "still leads, but its checkpoint has blocked writes for ",
           (raft.now() - state_.blocked_since).ns / 1'000'000, " ms");
    }
  }

  // Times are readings of the node's clock.
  struct State {
    Instant last_step;
    Instant began = {};                   // a lower bound for the start of the latest checkpoint
    std::optional<Index> in_flight = {};  // that checkpoint's index, until it is stored
    std::optional<Index> withholds_after = {};  // the durable index of a follower with a backlog
    Instant blocked_since = Instant::Never();
    Instant due_since = Instant::Never();  // a leadership transfer is due
    Instant backlog_since = Instant::Never();
    std::set<RequestId> must_refuse = {};
  };

  State state_;
  LastingCause backlog_{Cause::kBacklog};
};

// A leader whose log stores nothing for disk_stall_timeout steps down, if the others have committed without it. Any
// other member in that condition refuses linearizable reads immediately. While all disks stall, neither happens.
class StalledLogChecker : public Checker {
 public:
  using Checker::Checker;

  void Loaded(const SimNode&, const StoredState& stored) override {
    lag_ =
        DiskLag(std::max(LogShadow(stored.log).last_index(), stored.image.summary.applied_index));
    met_stall_.clear();
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (message.term == RaftOf(node).current_term() && MustAccept(node, message)) {
      lag_.Received(message);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    for (const raft::Event& event : effects.events) {
      if (event.reason == raft::Event::Reason::kStalledDisk && HasStoredAllCommitted(node) &&
          !had_lagging_follower_) {
        Fail<kAtWrite>("disk-stall", node,
                       "stepped down for its disk, but no quorum has stored more");
      }
    }
    if (effects.write.has_value()) {
      lag_.Wrote(*effects.write, RaftOf(node).now());
    }
  }

  void BeforeInput(const SimNode& node, Instant) override {
    const raft::Node& raft = RaftOf(node);
    lag_.EnterTerm(raft.current_term());
    if (raft.role() == Role::kLeader) {
      had_lagging_follower_ =
          std::ranges::any_of(raft.membership().membership.members, [&](const auto& each) {
            return each.first != node.id() &&
                   lag_.AcknowledgedBy(each.first) < judge_.canonical().last_index();
          });
    }
  }

  void LogReported(const SimNode&, WriteId last) override { lag_.Reported(last); }

  void TimerHandled(const SimNode& node) override {
    if (RaftOf(node).role() == Role::kLeader && IsStalled(node) && KnowsOfUnstoredCommit(node) &&
        HasLiveSuccessor(RaftOf(node))) {
      Fail<kAtWrite>("disk-stall", node, "still leads after its disk stalled for ",
                     (RaftOf(node).now() - *lag_.storing_since()).ns / 1000,
                     " us, but must step down because the others commit without it");
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (RaftOf(node).role() != Role::kLeader && IsStalled(node)) {
      const auto* const read = std::get_if<Read>(&request.body);
      const bool needs_no_disk =
          read != nullptr ||
          (std::holds_alternative<kv::RenewLease>(request.body) &&
           RaftOf(node).membership().membership.rules >= raft::kOldestServedVersion);
      if (needs_no_disk && RaftOf(node).leader() != NodeId() && HasStoredAllCommitted(node)) {
        return;
      }
      met_stall_[request.id] = read != nullptr && read->consistency == Consistency::kLinearizable &&
                               (RaftOf(node).leader() == NodeId() || KnowsOfUnstoredCommit(node));
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto* const refusal = std::get_if<Refusal>(&reply.result);
    if (met_stall_.erase(reply.id) == 0 && refusal != nullptr &&
        refusal->reason == Reason::kDiskStalled && !HasHadBacklog(node)) {
      Fail<kAtResponse>("refusal-reason", node, "refused request ", reply.id,
                        " for a stalled disk, but its disk did not hold it back");
    }
  }

  void StepDone(const SimNode& node) override {
    for (const auto& [id, must_be_refused] : met_stall_) {
      if (must_be_refused) {
        Fail<kAtWrite>("disk-stall", node, "accepted the linearizable read ", id,
                       ", but its disk is stalled");
      }
    }
  }

 private:
  bool HasStoredAllCommitted(const SimNode& node) const {
    return HasReference(node) && !judge_.promises_are_void() &&
           judge_.HoldsAllCommitted(node.id()) &&
           lag_.first_unstored() > judge_.canonical().last_index();
  }
  bool KnowsOfUnstoredCommit(const SimNode& node) const {
    return lag_.KnowsOfUnstoredCommit(RaftOf(node).membership().membership);
  }
  bool IsStalled(const SimNode& node) const {
    return lag_.storing_since() &&
           std::max(RaftOf(node).now(), node.LocalTime()) >=
               *lag_.storing_since() + node.config().raft.disk_stall_timeout;
  }

  DiskLag lag_;
  bool had_lagging_follower_ = false;    // when it last led
  std::map<RequestId, bool> met_stall_;  // pending requests, and whether each must be refused
};

}  // namespace

void Checkers::AddStallCheckers() {
  AddToEach<BacklogChecker>();
  AddToEach<StalledLogChecker>();
}

}  // namespace lockstep::sim
