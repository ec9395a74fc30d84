// A voter campaigns within two election timeouts (§3.4). Only a leader, a vote that it grants or a
// change of its role restarts its timer; only its disk or an installation puts a campaign off.

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

bool MayWait(const raft::Node& raft) {
  const NodeId id = raft.config().id;
  const bool may_vote = raft.membership().membership.IsVoter(id) ||
                        raft.committed_membership().membership.IsVoter(id);
  return !may_vote || raft.installing() || !raft.WhyItWaits().empty();
}

bool HoldsData(const raft::Log& log) {
  for (Index index = log.first_index(); index <= log.last_index(); index = index.Next()) {
    if (log.At(index).kind == raft::EntryKind::kCommand) {
      return true;
    }
  }
  return log.base().index != Index();
}

class ElectionTimerRule : public NodeListener {
 public:
  void Started(const SimNode&) override { state_ = {}; }

  void BeforeInput(const SimNode& node, Instant) override {
    const raft::Node& raft = RaftOf(node);
    if (!raft.WhyItWaits().empty() && HoldsData(raft.log())) {
      Break("voters campaign in time", node,
            absl::StrCat("holds data up to index ", raft.log().last_index().value,
                         " and must campaign, but waits instead: ", raft.WhyItWaits()));
    }
    state_.restarts |=
        raft.role() == Role::kLeader || state_.written != state_.stored || MayWait(raft);
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    const auto* request = std::get_if<raft::RequestVote>(&message.body);
    state_.restarts |= message.term == raft.current_term() &&
                       (request != nullptr ? !request->pre_vote && raft.voted_for() == message.from
                                           : raft.leader() == message.from);
  }

  void LogReported(const SimNode& node, WriteId last) override {
    const raft::Node& raft = RaftOf(node);
    const Instant now = std::max(raft.now(), node.LocalTime());
    state_.stored = last;
    // A slow sync gives the election more time.
    if (now >= state_.busy_since + raft.config().heartbeat_interval) {
      state_.due = std::max(
          state_.due, now + raft.config().election_timeout * 2 + raft.config().disk_stall_timeout);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    using Kind = raft::Event::Kind;
    const raft::Node& raft = RaftOf(node);
    if (effects.write.has_value() &&
        std::exchange(state_.written, effects.write->id) == state_.stored) {
      state_.busy_since = raft.now();
    }
    if (std::exchange(state_.restarts, false) || HasEvent(effects, Kind::kBecameFollower) ||
        HasEvent(effects, Kind::kBecamePreCandidate) || HasEvent(effects, Kind::kBecameCandidate)) {
      state_.due = std::max(state_.due, raft.now() + raft.config().election_timeout * 2);
    }
    // After a pause, a replica with more work asks to be called a nanosecond from now.
    if (raft.role() != Role::kLeader && !raft.expelled() &&
        effects.deadline > std::max(state_.due, raft.now() + Duration{1})) {
      Break("voters campaign in time", node,
            absl::StrCat("postponed its election in term ", raft.current_term().value, " to ",
                         (effects.deadline - state_.due).ns / 1000,
                         " us past the latest allowed time, but neither heard from a leader nor "
                         "granted a vote"));
    }
  }

 private:
  struct State {
    bool restarts = true;  // the timer may, in this step
    Instant due;           // the campaign, at the latest
    WriteId written;
    WriteId stored;
    Instant busy_since;  // the disk
  };
  State state_;
};

}  // namespace

Rule MakeElectionTimerRule() { return std::make_unique<ElectionTimerRule>(); }

}  // namespace lockstep::sim
