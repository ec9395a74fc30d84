// A vote goes only to a log that is as up-to-date (§3.6.1), and not within an election timeout of
// hearing from another leader (§4.2.3), on which leases rest; less if that leader refuses connections. It is refused for no other reason than
// these, or a vote or a leader in the term.

#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/oracles/failover.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class VoteRule : public NodeListener {
 public:
  explicit VoteRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode& node) override {
    heard_.reset();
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
          MustHeed(context_, node, message)) {
        heard_ = Heard{message.from, raft.now()};
      } else if (heard_.has_value() && heard_->leader != raft.leader()) {
        heard_.reset();  // it may follow another leader by now
      }
    } else if (const auto* request = std::get_if<raft::RequestVote>(&message.body);
               request != nullptr && !request->pre_vote && message.term >= before_.term &&
               MustHeed(context_, node, message)) {
      Check(node, message, *request);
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
    const auto patience = [&raft](bool refuses) {
      return refuses ? PatienceAfterRefusal(raft.config()) : raft.config().election_timeout;
    };
    if (raft.current_term() != message.term || raft.voted_for() != message.from) {
      if (is_up_to_date &&
          (request.transfer || (!led && raft.now() >= may_have_heard_ + patience(is_released_)))) {
        Break("votes follow the rules", node,
              absl::StrCat("refused its vote to node ", message.from.value, " in term ",
                           message.term.value, ", but the candidate's log is up-to-date and ",
                           request.transfer ? "the request is for a leadership transfer"
                                            : "no leader is active"));
      }
      return;
    }
    if (!is_up_to_date) {
      Break("votes follow the rules", node,
            absl::StrCat("voted for node ", message.from.value, " in term ", message.term.value,
                         ", but the candidate's log (index ", request.last_log.index.value,
                         " of term ", request.last_log.term.value, ") is behind its own (index ",
                         own.index.value, " of term ", own.term.value, ")"));
    }
    const bool hears = heard_.has_value() && heard_->leader != message.from &&
                       raft.now() < heard_->at + patience(heard_->refuses);
    if (!request.transfer && (led || hears)) {
      Break("votes follow the rules", node,
            absl::StrCat(
                "voted for node ", message.from.value, " in term ", message.term.value, ", but ",
                led ? "was the leader itself"
                    : absl::StrCat("had heard from leader ", heard_->leader.value, " only ",
                                   (raft.now() - heard_->at).ns / 1000, " us earlier")));
    }
  }

  const RuleContext context_;
  Before before_;               // the message
  std::optional<Heard> heard_;  // for certain
  Instant may_have_heard_;
  bool is_released_ = false;  // its leader has refused a connection since
};

}  // namespace

Rule MakeVoteRule(const RuleContext& context) { return std::make_unique<VoteRule>(context); }

}  // namespace lockstep::sim
