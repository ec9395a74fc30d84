// A member reports an outage if it has one, and only then.

#include <algorithm>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/event_log.h"
#include "sim/check/checker.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

// In the liveness phase, a healthy member logs no warning, except about a peer that is not healthy.
class WarningChecker : public Checker {
 public:
  using Checker::Checker;

  void Warns(const SimNode& node, std::string_view event,
             const std::vector<server::Field>& fields) override {
    const LivenessPhase& liveness = context_.liveness;
    const Duration timeout = Microseconds(context_.settings.election_timeout_us);
    if (!liveness.Covers(node.now() - timeout) || !liveness.IsTarget(node.number())) {
      return;
    }
    // A write that was lost before the phase is logged at its timeout. That is seven election timeouts, plus clock
    // drift and the interval of the check.
    if (event == "slow-request" && node.IsTouchedBy(Cause::kLostWrite, timeout * 9)) {
      return;
    }
    if (event == "login-failed") {
      return;  // it reports a client's mistake, and the checks of logins judge whether it was one
    }
    std::string text(event);
    for (const server::Field& field : fields) {
      if (field.name() == "operation" && field.value() == "auth" &&
          node.IsTouchedBy(Cause::kSharedHashing, timeout * 9)) {
        return;
      }
      // A new leader may wait for the renewal table of a member that is down.
      if (field.name() == "operation" && field.value() == "lease" &&
          node.IsTouchedBy(Cause::kNewLeader, timeout) &&
          liveness.targets().size() < judge_.committed_membership().members.size()) {
        return;
      }
      if (field.name() == "client" && IsStalledClient(field.value())) {
        return;
      }
      if (field.name() == "peer") {
        const SimNode* const peer = FindNode(context_.nodes, {std::stoull(field.value())});
        if (peer == nullptr || !liveness.IsTarget(peer->number())) {
          return;
        }
      }
      absl::StrAppend(&text, " ", field.name(), "=", field.value());
    }
    warning_ = std::move(text);
  }

  void StepDone(const SimNode& node) override {
    if (!warning_.empty()) {
      Fail("health-report", node, "is healthy, but logged the warning: ", warning_);
    }
  }

 private:
  // Its own requests are slow, because it reads no response.
  bool IsStalledClient(std::string_view address) const {
    return std::ranges::any_of(context_.plan.operations, [address](const PlannedOperation& each) {
      return each.action == ClientAction::kStalledClient &&
             address.starts_with(absl::StrCat(HostOfClient(each.client), ":"));
    });
  }

  std::string warning_;  // reported later, because a destructor may have logged it
};

// A member that cannot serve logs why, and ends its streams so that their clients move: those that require a leader
// after three election timeouts without one, and all once its log is stalled.
class OutageChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { state_ = {.last_step = RaftOf(node).now()}; }
  void ClockChanged(const SimNode&) override {
    state_.leaderless = state_.stalled = state_.since_mark = {};
  }
  void Resumed(const SimNode& node) override { ClockChanged(node); }
  void LogWriteQueued(const SimNode&, std::span<const raft::Write>) override {
    state_.is_writing = true;
  }
  void LogStored(const SimNode&, WriteId) override {
    state_.is_writing = false;
    state_.stalled = {};
  }
  void Warns(const SimNode&, std::string_view event, const std::vector<server::Field>&) override {
    state_.events.emplace(event);
  }

  void StepDone(const SimNode& node) override {
    if (node.LocalTime() < node.machine().process().latest_reading()) {
      ClockChanged(node);  // perhaps before the replica started
    }
    const raft::Node& raft = RaftOf(node);
    // The health monitor's interval. A longer step is a fault of the plan, which delays the monitor too.
    const Duration interval = Microseconds(context_.settings.election_timeout_us / 2);
    const Duration step =
        std::min(interval, raft.now() - std::exchange(state_.last_step, raft.now()));
    state_.leaderless = raft.leader() == NodeId() ? state_.leaderless + step : Duration();
    state_.stalled =
        state_.is_writing && raft.role() != Role::kLeader ? state_.stalled + step : Duration();
    state_.behind = state_.is_writing && HasReference(node) && !judge_.HoldsAllCommitted(node.id())
                        ? state_.behind + step
                        : Duration();
    // A credential check may take the request timeout, of seven election timeouts.
    state_.since_mark = state_.since_mark + step;
    if (state_.since_mark > interval * 16) {
      state_.since_mark = {};
      state_.checked_until = std::exchange(state_.mark, node.machine().world.scheduler.now());
    }
    const bool is_stalled = state_.stalled > raft.config().disk_stall_timeout + interval * 5;
    if (node.is_stopping() ||
        (!is_stalled && state_.leaderless <= raft.config().election_timeout * 3 + interval * 6)) {
      return;
    }
    const bool lacks_quorum =
        state_.leaderless > raft.config().election_timeout * 10 + interval * 6;
    if (is_stalled ? !state_.events.contains("disk-stalled")
                   : lacks_quorum && !state_.events.contains("no-majority") &&
                         !state_.events.contains("no-member")) {
      Fail("health-report", node, "has not logged that it has ",
           is_stalled ? "a stalled log" : "no leader");
    }
    // While all disks pause, a member that has every committed entry serves as well as any other.
    if (is_stalled && state_.behind <= raft.config().election_timeout * 2 + interval * 5) {
      return;
    }
    const RpcPort* const port =
        node.machine().world.calls.PortAt(node.addresses().client.ToString());
    const std::string method =
        port == nullptr
            ? ""
            : port->FindWaitingCall(/*requires_leader=*/!is_stalled, state_.checked_until);
    if (!method.empty()) {
      Fail("progress", node, "keeps a call of ", method, " open, but has had ",
           is_stalled ? "a stalled log" : "no leader", " for ",
           (is_stalled ? state_.stalled : state_.leaderless).ns / 1'000'000, " ms");
    }
  }

 private:
  struct State {
    Instant last_step;
    Duration leaderless = {};
    Duration stalled = {};
    Duration behind = {};  // its disk lacks a committed entry
    SimTime mark = {};
    Duration since_mark = {};
    SimTime checked_until = {};  // the mark before
    bool is_writing = false;
    std::set<std::string> events = {};  // the warnings that were logged
  };

  State state_;
};

// Client libraries close a watch after "no leader", so an election or a restart alone must not cause that error.
class LeaderlessWatchChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { leaderless_since_ = node.LocalTime(); }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (leaderless_since_.has_value()) {
      const RpcPort* const port =
          node.machine().world.calls.PortAt(node.addresses().client.ToString());
      const std::optional<Instant> ended =
          port == nullptr ? std::nullopt : port->last_leaderless_watch();
      if (std::exchange(checked_, ended) != ended && ended.has_value() &&
          *ended - *leaderless_since_ < raft.config().election_timeout * 3) {
        Fail("watch-resumption", node, "ended a watch after only ",
             (*ended - *leaderless_since_).ns / 1'000'000, " ms without a leader");
      }
    }
    if (raft.leader() != NodeId()) {
      leaderless_since_.reset();
    } else if (!leaderless_since_.has_value()) {
      leaderless_since_ = node.LocalTime();
    }
  }

 private:
  std::optional<Instant> leaderless_since_;
  std::optional<Instant> checked_;
};

// No request waits for a leader that the node knows to be gone.
class LostLeaderChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    reads_.clear();
    refused_ = unreachable_ = {};
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const auto* const read = std::get_if<Read>(&request.body);
    if (read != nullptr && read->consistency == Consistency::kLinearizable &&
        !request.waits_for_leader && RaftOf(node).role() == Role::kLeader &&
        RaftOf(node).log().TermAt(RaftOf(node).commit_index()) == RaftOf(node).current_term()) {
      reads_.insert(request.id);
    }
  }
  void Responds(const SimNode&, const Reply& reply) override { reads_.erase(reply.id); }

  void ConnectionRefused(const SimNode& node, NodeId peer) override {
    if (node.config().raft.fast_failover && RaftOf(node).leader() == peer) {
      refused_ = peer;
    }
  }
  void MessageArrives(const SimNode&, const raft::Message&) override {
    refused_ = unreachable_ = {};
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (message.to == unreachable_ && std::holds_alternative<raft::Forward>(message.body)) {
      Fail("progress", node, "forwarded a command to node ", message.to,
           ", but that node refuses connections");
    }
  }

  void StepDone(const SimNode& node) override {
    unreachable_ = refused_;  // this step's commands may have preceded the refusal
    if (reads_.empty() || RaftOf(node).role() == Role::kLeader) {
      return;
    }
    node.replica().VisitPending([&](RequestId id, RequestPhase phase) {
      if (phase == RequestPhase::kReplication && reads_.contains(id)) {
        Fail("progress", node, "has stepped down, but read ", id, " still waits for its quorum");
      }
    });
    reads_.clear();
  }

 private:
  // The reads that the node accepted as the leader, and must refuse when it steps down.
  std::set<RequestId> reads_;
  NodeId refused_;
  NodeId unreachable_;
};

}  // namespace

void Checkers::AddOutageCheckers() {
  if (context_.settings.node_tasks != 0) {
    AddToEach<OutageChecker>();
  }
  AddToEach<WarningChecker>();
  AddToEach<LeaderlessWatchChecker>();
  AddToEach<LostLeaderChecker>();
}

}  // namespace lockstep::sim
