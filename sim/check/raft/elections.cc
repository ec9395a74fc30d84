// Checks when nodes campaign and vote.

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

Duration TimeoutAfterRefusal(const raft::Config& config) {
  return config.fast_failover && !config.lease_reads ? config.heartbeat_interval * 3 / 2
                                                     : config.election_timeout;
}

// A node votes only for an up-to-date log (§3.6.1), and not within an election timeout of hearing from another leader
// (§4.2.3), on which leases rely. That wait is shorter if the leader refuses connections. The only other reason to
// refuse a vote is an earlier vote or a known leader in the term.
class VoteChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    heard_.reset();
    if (node.config().raft.lease_reads && RaftOf(node).current_term() != Term()) {
      heard_ = Heard{{}, RaftOf(node).now()};  // it may have promised a lease before it stopped
    }
    may_have_heard_ = RaftOf(node).now();
    is_released_ = false;
  }

  void ConnectionRefused(const SimNode& node, NodeId peer) override {
    is_released_ |= RaftOf(node).leader() == peer;
    if (heard_.has_value() && heard_->leader == peer) {
      heard_->refuses = true;
    }
  }

  void MessageArrives(const SimNode& node, const raft::Message&) override {
    const raft::Node& raft = RaftOf(node);
    before_ = {raft.current_term(), raft.voted_for(), raft.leader()};
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    if (std::holds_alternative<raft::AppendEntries>(message.body) ||
        std::holds_alternative<raft::InstallSnapshot>(message.body)) {
      may_have_heard_ = raft.now();
      is_released_ = false;
      if (message.term == raft.current_term() && raft.leader() == message.from &&
          MustAccept(node, message)) {
        heard_ = Heard{message.from, raft.now()};
      } else if (heard_.has_value() && heard_->leader != raft.leader()) {
        heard_.reset();  // it may follow another leader by now
      }
    } else if (const auto* request = std::get_if<raft::RequestVote>(&message.body);
               request != nullptr && !request->pre_vote && message.term >= before_.term &&
               MustAccept(node, message)) {
      Check(node, message, *request);
    } else if (request != nullptr && request->pre_vote &&
               (request->transfer || !Hears(raft, message.from))) {
      may_pre_vote_.emplace(message.from, message.term);
    }
  }

  // Pre-votes follow the same rule, and meet a live leader far more often.
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const auto* const reply = std::get_if<raft::RequestVoteReply>(&message.body);
    if (reply != nullptr && reply->pre_vote && reply->granted &&
        !may_pre_vote_.contains({message.to, message.term})) {
      Fail("voting", node, "granted node ", message.to, " a pre-vote for term ", message.term,
           ", but was hearing a leader");
    }
  }

 private:
  struct Before {
    Term term;
    NodeId voted_for;
    NodeId leader;
  };
  struct Heard {
    NodeId leader;
    Instant at;
    bool refuses = false;
  };

  static Duration TimeoutOf(const raft::Node& raft, bool leader_refuses) {
    return leader_refuses ? TimeoutAfterRefusal(raft.config()) : raft.config().election_timeout;
  }

  // Whether the node hears a leader other than the candidate.
  bool Hears(const raft::Node& raft, NodeId candidate) const {
    return heard_.has_value() && heard_->leader != candidate &&
           raft.now() < heard_->at + TimeoutOf(raft, heard_->refuses);
  }

  void Check(const SimNode& node, const raft::Message& message,
             const raft::RequestVote& request) const {
    const raft::Node& raft = RaftOf(node);
    const bool is_same_term = message.term == before_.term;
    if (is_same_term && (before_.voted_for != NodeId() || before_.leader != NodeId())) {
      return;  // core/raft/invariants.h: no vote changes
    }
    const raft::LogPosition own = raft.log().last();
    const bool is_up_to_date =
        std::tie(request.last_log.term, request.last_log.index) >= std::tie(own.term, own.index);
    const bool led = before_.leader == raft.config().id;
    if (raft.current_term() != message.term || raft.voted_for() != message.from) {
      if (is_up_to_date &&
          (request.transfer ||
           (!led && raft.now() >= may_have_heard_ + TimeoutOf(raft, is_released_)))) {
        Fail("voting", node, "refused its vote to node ", message.from, " in term ", message.term,
             ", but the candidate's log is up-to-date and ",
             request.transfer ? "the request is for a leadership transfer" : "no leader is active");
      }
      return;
    }
    if (!is_up_to_date) {
      Fail("voting", node, "voted for node ", message.from, " in term ", message.term,
           ", but the candidate's log (index ", request.last_log.index, " of term ",
           request.last_log.term, ") is behind its own (index ", own.index, " of term ", own.term,
           ")");
    }
    if (!request.transfer && (led || Hears(raft, message.from))) {
      Fail("voting", node, "voted for node ", message.from, " in term ", message.term, ", but ",
           led ? "was the leader itself"
               : absl::StrCat("had heard from leader ", heard_->leader.value, " only ",
                              (raft.now() - heard_->at).ns / 1000, " us earlier"));
    }
  }

  Before before_;               // the state before the current message
  std::optional<Heard> heard_;  // the last certain contact with a leader
  Instant may_have_heard_;
  bool is_released_ = false;  // the leader has refused a connection since may_have_heard_
  std::set<std::pair<NodeId, Term>> may_pre_vote_;
};

// A term exists only if a node has campaigned in it: a pre-vote raises no node's term (§9.6).
class TermChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    highest_ = std::max(highest_, RaftOf(node).current_term());
  }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.current_term() > highest_ && raft.voted_for() != raft.config().id) {
      Fail("campaigning", node, "is in term ", raft.current_term(),
           ", but the highest term in which any node has campaigned is ", highest_);
    }
    highest_ = std::max(highest_, raft.current_term());
  }

 private:
  Term highest_;
};

// A node that hears a leader, or has just voted, waits an election timeout before it campaigns (§3.4); less if that
// leader refuses connections. After that time it adopts a candidate's term. If its clock has stepped back, it may use
// either the earlier reading or the current one.
class CampaignChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    heard_.reset();
    const auto is_self = [&node](NodeId id) { return id == node.id(); };
    if (raft.config().lease_reads && raft.current_term() != Term()) {
      Hear(node, {});  // it may have promised a lease before the restart
      if (LacksMajority(raft.committed_membership().membership, is_self).empty()) {
        heard_->timeout = {};  // the only voter campaigns immediately
      }
    }
  }

  void MessageArrives(const SimNode& node, const raft::Message&) override {
    led_ = RaftOf(node).role() == Role::kLeader;
  }

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    if (!IsAddressedTo(node, message)) {
      return;
    }
    // A node outside the model need not accept a leader, but may do so.
    if (node.has_foreign_identity() && heard_.has_value() && raft.leader() == message.from) {
      heard_->leader = message.from;
    }
    // Unlike the emptied machines of a drill, that of `start-anew` cannot bootstrap a second cluster.
    if (node.has_foreign_identity() &&
        !(IsInModel(message.from) && HasFault(context_.plan, FaultKind::kWipeAndStartFresh))) {
      return;  // they may have different histories, and then ignore each other
    }
    const bool may_ignore =
        IsForeign(node, message) || (!node.has_foreign_identity() && HasForeignEnd(node, message));
    if (const auto* vote = std::get_if<raft::RequestVote>(&message.body)) {
      const bool hears =
          heard_.has_value() && node.LocalTime() < heard_->latest + raft.config().election_timeout;
      if (!vote->pre_vote && (!hears || vote->transfer) && raft.current_term() < message.term &&
          !led_ && !may_ignore && !LacksOrigin(node, message) && !raft.expelled()) {
        Fail("voting", node, "stayed in term ", raft.current_term(),
             " after a vote request for term ", message.term, ", but must adopt that term because ",
             vote->transfer ? "the request is for a leadership transfer"
                            : "it hears from no leader");
      }
    } else if ((std::holds_alternative<raft::AppendEntries>(message.body) ||
                std::holds_alternative<raft::InstallSnapshot>(message.body)) &&
               message.term == raft.current_term() &&
               // A node that waits for a bootstrap does not vote, but may follow a leader.
               (!may_ignore ||
                (raft.leader() == message.from && !IsRemovedOrReplaced(node, message)))) {
      Hear(node, message.from);
    }
  }

  void ConnectionRefused(const SimNode& node, NodeId peer) override {
    if (heard_.has_value() && heard_->leader == peer) {
      heard_->timeout = TimeoutAfterRefusal(node.config().raft);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    // A leader that is known by now was heard after the vote.
    if (effects.write.has_value() && effects.write->hard_state.has_value() &&
        raft.voted_for() != NodeId() && raft.voted_for() != node.id() &&
        raft.leader() == NodeId()) {
      Hear(node, {});
    }
    if (HasEvent(effects, raft::Event::Kind::kBecamePreCandidate) && heard_.has_value() &&
        raft.now() < heard_->at + heard_->timeout) {
      Fail("campaigning", node, "campaigned ", (raft.now() - heard_->at).ns / 1000,
           " us after it heard from a leader or voted, but must wait ", heard_->timeout.ns / 1000,
           " us");
    }
  }

 private:
  struct Heard {
    Instant at;
    Instant latest;  // the highest clock reading until then
    NodeId leader;   // 0 after a vote
    Duration timeout;
  };

  bool IsInModel(NodeId id) const {
    const SimNode* const node = FindNode(context_.nodes, id);
    return node != nullptr && !node->has_foreign_identity();
  }

  void Hear(const SimNode& node, NodeId leader) {
    heard_ =
        Heard{node.LocalTime(), RaftOf(node).now(), leader, node.config().raft.election_timeout};
  }

  std::optional<Heard> heard_;
  bool led_ = false;  // before the message
};

bool MayVote(const raft::Node& raft) {
  const NodeId id = raft.config().id;
  return raft.membership().membership.IsVoter(id) ||
         raft.committed_membership().membership.IsVoter(id);
}

bool MayWait(const raft::Node& raft) {
  return !MayVote(raft) || raft.installing() || !raft.WhyItWaits().empty();
}

bool HoldsData(const raft::Log& log) {
  for (Index index = log.first_index(); index <= log.last_index(); index = index.Next()) {
    if (log.At(index).kind == raft::EntryKind::kCommand) {
      return true;
    }
  }
  return log.base().index != Index();
}

// A voter campaigns within two election timeouts (§3.4). Only a leader's message, a granted vote or a role change
// restarts its timer. Only its disk or a snapshot installation postpones a campaign.
class ElectionTimerChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void BeforeInput(const SimNode& node, Instant) override {
    const raft::Node& raft = RaftOf(node);
    if (!raft.WhyItWaits().empty() && HoldsData(raft.log())) {
      Fail("campaigning", node, "holds data up to index ", raft.log().last_index(),
           " and must campaign, but waits instead: ", raft.WhyItWaits());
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
    if (now >= state_.busy_since + raft.config().heartbeat_interval) {
      AllowForSlowSync(raft, now);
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
    // A follower with a backlog treats its writes as not stored yet, which is like a slow sync.
    if (HasHadBacklog(node)) {
      AllowForSlowSync(raft, raft.now());
    }
    // After a pause, a replica with more work asks to be called a nanosecond from now.
    if (raft.role() != Role::kLeader && !raft.expelled() &&
        effects.deadline > std::max(state_.due, raft.now() + Duration{1})) {
      Fail("campaigning", node, "postponed its election in term ", raft.current_term(), " to ",
           (effects.deadline - state_.due).ns / 1000,
           " us past the latest allowed time, but neither heard from a leader nor "
           "granted a vote");
    }
  }

 private:
  void AllowForSlowSync(const raft::Node& raft, Instant now) {
    state_.due = std::max(
        state_.due, now + raft.config().election_timeout * 2 + raft.config().disk_stall_timeout);
  }

  struct State {
    bool restarts = true;  // this step may restart the timer
    Instant due;           // the deadline for the campaign
    WriteId written;
    WriteId stored;
    Instant busy_since;  // the start of the disk's pending writes
  };
  State state_;
};

// A follower stops naming a silent leader at its election timeout, even if it cannot campaign.
class SilentLeaderChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { since_ = RaftOf(node).now(); }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (RaftOf(node).leader() == message.from ||
        std::holds_alternative<raft::RequestVote>(message.body)) {
      since_ = RaftOf(node).now();
    }
  }

  void TimerHandled(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() == Role::kFollower && raft.leader() != NodeId() && !raft.expelled() &&
        !HasHadBacklog(node) && raft.now() > since_ + raft.config().election_timeout * 3) {
      Fail("campaigning", node, "still follows node ", raft.leader(),
           ", but has not heard from it for three election timeouts");
    }
  }

 private:
  Instant since_;
};

}  // namespace

void Checkers::AddElectionCheckers() {
  AddToEach<SilentLeaderChecker>();
  AddToEach<VoteChecker>();
  AddToEach<CampaignChecker>();
  AddToEach<ElectionTimerChecker>();
  AddToAll<TermChecker>();
}

}  // namespace lockstep::sim
