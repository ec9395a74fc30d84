// Compares the health that members report with the entries that they have stored and applied.

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <variant>

#include "server/node/base/health_rules.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

// A member that lacks an entry for six election timeouts is not healthy, and its leader does not count on it. Neither
// is a follower healthy before it has caught up once. A member that has applied all there is does not lag.
class ReportedHealthChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { states_[node.id()] = {}; }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
    // A plan may misdeliver a leader's message to that leader.
    if (append != nullptr && message.from != node.id() && message.from == RaftOf(node).leader() &&
        message.term == RaftOf(node).current_term()) {
      State& state = StateOf(node);
      const Index commit = append->leader_commit;
      state.lowest_announced = std::min(state.lowest_announced.value_or(commit), commit);
      if (MustAccept(node, message)) {
        state.announced = std::max(state.announced, commit);
      }
    }
  }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    Index& longest = longest_logs_[node.id()];
    longest = std::max(longest, raft.log().last_index());
    State& state = StateOf(node);
    const Index first_commit = state.first_commit.value_or(raft.commit_index());
    state.first_commit = first_commit;
    if (raft.leader() == NodeId() || raft.now() < state.next_check || judge_.promises_are_void() ||
        node.has_foreign_identity()) {
      return;
    }
    state.next_check = raft.now() + raft.config().election_timeout;
    const Status status = node.replica().GetStatus(raft.now());
    // A leader must commit what it has appended.
    const Index due = status.role == Role::kLeader
                          ? std::min(status.last_index, status.commit_index.Next())
                          : state.announced;
    CheckOwnHealth(node, status, due, state);
    for (const PeerStatus& peer : status.peers) {
      if (!peer.is_lagging && longest_logs_[peer.id] < first_commit) {
        Fail("health-report", node, "reports that node ", peer.id,
             " keeps up, but that node lacks entry ", first_commit,
             ", which was committed before the election");
      }
      Debt& debt = state.debts[peer.id];
      if (debt.IsOverdue(raft, longest_logs_[peer.id], due) && !peer.is_lagging) {
        Fail("health-report", node, "reports that node ", peer.id,
             " keeps up, but that node has lacked entry ", debt.index,
             " for six election timeouts");
      }
    }
  }

 private:
  // An entry that a member lacks, and since when, by the clock of the reporting node.
  struct Debt {
    Index index;
    Instant since;

    bool IsOverdue(const raft::Node& reporter, Index reached, Index due) {
      if (reached >= index) {
        *this = {due, reporter.now()};
      }
      return reporter.now() > since + reporter.config().election_timeout * 6;
    }
  };
  // What a node has seen under one leader.
  struct State {
    std::pair<Term, NodeId> leader = {};
    Index announced = {};  // as committed
    std::optional<Index> lowest_announced = {};
    std::optional<Index> first_commit = {};
    std::map<NodeId, Debt> debts = {};
    Instant next_check = {};
  };

  State& StateOf(const SimNode& node) {
    State& state = states_[node.id()];
    const std::pair leader(RaftOf(node).current_term(), RaftOf(node).leader());
    if (state.leader != leader) {
      state = {.leader = leader};
    }
    return state;
  }

  void CheckOwnHealth(const SimNode& node, const Status& status, Index due, State& state) const {
    const Index applied = node.replica().machine().applied_index();
    const bool is_healthy = server::HealthProblems(status, /*is_of_other_cluster=*/false).empty();
    Debt& debt = state.debts[node.id()];
    if (debt.IsOverdue(RaftOf(node), applied, due) && is_healthy) {
      Fail("health-report", node, "reports that it is healthy, but has not applied entry ",
           debt.index, " for six election timeouts");
    }
    if (is_healthy && applied < state.lowest_announced.value_or(Index())) {
      Fail("health-report", node, "reports that it is healthy at index ", applied,
           ", but has never caught up with its leader's commit index ", *state.lowest_announced);
    }
    if (is_healthy && applied < judge_.HighestApplied(node.id())) {
      Fail("health-report", node, "reports that it is healthy at index ", applied,
           ", but had applied index ", judge_.HighestApplied(node.id()), " before its restart");
    }
    if (status.is_lagging && (status.role == Role::kLeader || state.announced != Index()) &&
        applied >= std::max(due, judge_.canonical().last_index())) {
      Fail("health-report", node, "reports that it lags, but has applied all entries, up to index ",
           applied);
    }
  }

  std::map<NodeId, State> states_;
  std::map<NodeId, Index> longest_logs_;  // the highest index that each log has ever had
};

}  // namespace

void Checkers::AddHealthCheckers() { AddToAll<ReportedHealthChecker>(); }

}  // namespace lockstep::sim
