// With fast_failover, a voter asks for pre-votes within a few heartbeat intervals once its leader is silent and refuses
// connections; with early_election, after a restart. It repeats that as quickly until an election timeout has passed, it
// hears a leader, or its term or vote changes. No command is forwarded to such a leader.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/oracles/failover.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class FastElectionRule : public NodeListener {
 public:
  explicit FastElectionRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    hurry_.reset();
    refusing_ = refusing_before_step_ = {};
    heard_at_ = may_have_heard_ = raft.now();
    if (raft.config().early_election && raft.current_term() != Term()) {
      Begin(raft, raft.now(), raft.now() + raft.config().heartbeat_interval);
    }
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (message.from == refusing_) {
      refusing_ = refusing_before_step_ = {};
    }
    if (const auto* vote = std::get_if<raft::RequestVote>(&message.body);
        vote != nullptr && !vote->pre_vote) {
      hurry_.reset();  // a vote that it repeats restarts the timer
    }
    if (std::holds_alternative<raft::AppendEntries>(message.body) ||
        std::holds_alternative<raft::InstallSnapshot>(message.body)) {
      hurry_.reset();
      may_have_heard_ = RaftOf(node).now();
      if (message.term == RaftOf(node).current_term() && message.from == RaftOf(node).leader() &&
          MustHeed(context_, node, message)) {
        heard_at_ = may_have_heard_;
      }
    }
  }

  void ConnectionRefused(const SimNode& node, NodeId peer) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.config().fast_failover && raft.role() == Role::kFollower && raft.leader() == peer) {
      refusing_before_step_ = refusing_ == peer ? refusing_before_step_ : NodeId();
      refusing_ = peer;
      Begin(raft, heard_at_,
            std::max(raft.now(), may_have_heard_ + PatienceAfterRefusal(raft.config())));
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (!hurry_ || raft.current_term() != hurry_->term || raft.voted_for() != hurry_->voted_for) {
      return;
    }
    if (HasEvent(effects, raft::Event::Kind::kBecamePreCandidate)) {
      hurry_->from = raft.now() + raft.config().heartbeat_interval;
    } else if (raft.now() >= hurry_->deadline) {
      return hurry_.reset();  // it could not campaign: election_timer.cc judges that
    }
    if (hurry_->from >= hurry_->until) {
      return hurry_.reset();
    }
    const auto members = static_cast<std::int64_t>(raft.membership().membership.members.size());
    const Instant due = hurry_->from + raft.config().heartbeat_interval * (members + 1) / 2;
    hurry_->deadline = effects.deadline;
    if (!raft.expelled() && effects.deadline > due) {
      Break("elections start early", node,
            absl::StrCat("knows of no live leader in term ", raft.current_term().value,
                         " and must campaign early, but its next deadline is ",
                         (effects.deadline - due).ns / 1000, " us too late for that"));
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (message.to == refusing_before_step_ &&
        std::holds_alternative<raft::Forward>(message.body)) {
      Break("commands wait for a live leader", node,
            absl::StrCat("forwarded a command to node ", message.to.value,
                         ", but must hold it because that leader refuses connections"));
    }
  }
  void Rested(const SimNode&) override { refusing_before_step_ = refusing_; }

  void LogReported(const SimNode&, WriteId) override {
    hurry_.reset();
  }  // slow syncs restart the timer

 private:
  struct Hurry {
    Term term;
    NodeId voted_for;
    Instant from;  // its turn is counted
    Instant until;
    Instant deadline = Instant::Never();
  };

  void Begin(const raft::Node& raft, Instant since, Instant from) {
    if (!raft.config().lease_reads && raft.membership().membership.IsVoter(raft.config().id)) {
      hurry_ = Hurry{raft.current_term(), raft.voted_for(), from,
                     since + raft.config().election_timeout};
    }
  }

  const RuleContext context_;
  Instant heard_at_;  // from its leader, for certain
  Instant may_have_heard_;
  std::optional<Hurry> hurry_;
  NodeId refusing_;  // its leader, which was not heard since
  NodeId refusing_before_step_;
};

}  // namespace

Rule MakeFastElectionRule(const RuleContext& context) {
  return std::make_unique<FastElectionRule>(context);
}

}  // namespace lockstep::sim
