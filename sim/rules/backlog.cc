// Checks backlog_bytes_max and disk_stall_timeout at a leader with a slow checkpoint. It appends no transaction, from
// whichever member, so its memory stays bounded. It begins a leadership transfer, so the cluster does not stall.

#include <algorithm>
#include <memory>
#include <optional>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/machine.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

constexpr char kSlowCheckpoint[] = "a slow checkpoint harms only its member";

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
  return std::any_of(members.begin(), members.end(), [&leader](const auto& each) {
    return each.second.voter && each.first != leader.config().id && IsLive(leader, each.first);
  });
}

class BacklogRule : public NodeListener {
 public:
  explicit BacklogRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode& node) override { state_ = {.last_step = RaftOf(node).now()}; }

  void StateStored(const SimNode&, const StateWork& work, const PartOutcome&) override {
    if (std::holds_alternative<Checkpoint>(work.write)) {
      state_.in_flight.reset();
      state_.blocked_since = Instant::Never();
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (HasEvent(effects, raft::Event::Kind::kCheckpointStalled) &&
        raft.now() - state_.began < raft.config().disk_stall_timeout) {
      Break(kSlowCheckpoint, node, "reported a stalled checkpoint before the timeout");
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
    state_.last_step = raft.now();
  }

 private:
  bool HasBacklog(const SimNode& node) const {
    const Index applied = node.replica().machine().applied_index();
    return state_.in_flight && !node.is_another() && !context_.judge.promises_are_void() &&
           context_.judge.canonical().BytesBetween(*state_.in_flight, applied) >
               node.config().backlog_bytes_max;
  }

  void CheckBlocked(const SimNode& node, const Effects& effects) {
    const raft::Node& raft = RaftOf(node);
    if (effects.write && std::any_of(effects.write->entries.begin(), effects.write->entries.end(),
                                     IsClientTransaction)) {
      Break(kSlowCheckpoint, node,
            absl::StrCat("appended a transaction, but has applied more than ",
                         node.config().backlog_bytes_max, " bytes since its checkpoint began"));
    }
    // The product checks when a timer expires, which a pause of the process delays by one step.
    const bool is_due = raft.now() >= state_.blocked_since + raft.config().disk_stall_timeout &&
                        HasLiveSuccessor(raft);
    state_.due_since = is_due ? std::min(state_.due_since, raft.now()) : Instant::Never();
    if (is_due && state_.last_step > state_.due_since + raft.config().election_timeout) {
      Break(kSlowCheckpoint, node,
            absl::StrCat("still leads, but its checkpoint has blocked writes for ",
                         (raft.now() - state_.blocked_since).ns / 1'000'000, " ms"));
    }
  }

  // Times are readings of the node's clock.
  struct State {
    Instant last_step;
    Instant began = {};                   // the latest checkpoint, at the earliest
    std::optional<Index> in_flight = {};  // its applied index, until the disk has stored it
    Instant blocked_since = Instant::Never();
    Instant due_since = Instant::Never();  // a transfer
  };

  const RuleContext context_;
  State state_;
};

}  // namespace

Rule MakeBacklogRule(const RuleContext& context) { return std::make_unique<BacklogRule>(context); }

}  // namespace lockstep::sim
