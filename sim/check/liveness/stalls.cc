// A member whose disk stalls harms only itself.

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "server/node/base/event_log.h"
#include "sim/check/checker.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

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
  return std::any_of(members.begin(), members.end(), [&leader](const auto& each) {
    return each.second.voter && each.first != leader.config().id && IsLive(leader, each.first);
  });
}

// Checks backlog_bytes_max and disk_stall_timeout at a leader with a slow checkpoint. It appends no transaction, from
// whichever member, so its memory stays bounded. It begins a leadership transfer, so the cluster does not stall.
// Any other member refuses transactions after that timeout, so that its clients move.
class BacklogChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { state_ = {.last_step = RaftOf(node).now()}; }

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

  void Answers(const SimNode&, const Reply& reply) override { state_.must_refuse.erase(reply.id); }

  void Rested(const SimNode& node) override {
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
      Fail("disk-stall", node, "took index ", raft.durable_index().value,
           " as stored, but has applied more than twice ", node.config().backlog_bytes_max,
           " bytes since its checkpoint began");
    }
    const bool withholds = raft.role() != Role::kLeader && HasBacklog(node, 2);
    state_.withholds_after = withholds ? std::optional(raft.durable_index()) : std::nullopt;
    state_.last_step = raft.now();
  }

 private:
  bool HasBacklog(const SimNode& node, std::uint64_t times = 1) const {
    const Index applied = node.replica().machine().applied_index();
    return state_.in_flight && !node.is_another() && !judge_.promises_are_void() &&
           judge_.canonical().BytesBetween(*state_.in_flight, applied) / times >
               node.config().backlog_bytes_max;
  }

  void CheckBlocked(const SimNode& node, const Effects& effects) {
    const raft::Node& raft = RaftOf(node);
    if (effects.write && std::any_of(effects.write->entries.begin(), effects.write->entries.end(),
                                     IsClientTransaction)) {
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
    Instant began = {};                         // the latest checkpoint, at the earliest
    std::optional<Index> in_flight = {};        // its applied index, until the disk has stored it
    std::optional<Index> withholds_after = {};  // the durable index of a follower with a backlog
    Instant blocked_since = Instant::Never();
    Instant due_since = Instant::Never();  // a transfer
    Instant backlog_since = Instant::Never();
    std::set<RequestId> must_refuse = {};
  };

  State state_;
};

// A leader whose log stores nothing for disk_stall_timeout steps down, if it hears another voter. Any other member
// with such a disk refuses linearizable reads immediately.
class StalledLogChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    storing_.clear();
    met_stall_.clear();
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (effects.write.has_value()) {
      storing_.emplace_back(effects.write->id, RaftOf(node).now());
    }
  }

  void LogReported(const SimNode&, WriteId last) override {
    while (!storing_.empty() && storing_.front().first <= last) {
      storing_.pop_front();
    }
  }

  void DidWhatWasDue(const SimNode& node) override {
    if (RaftOf(node).role() == Role::kLeader && IsStalled(node) && HasLiveSuccessor(RaftOf(node))) {
      Fail<kAtWrite>("disk-stall", node, "still leads after its disk stalled for ",
                     (RaftOf(node).now() - storing_.front().second).ns / 1000,
                     " us, but must step down because another voter is reachable");
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (RaftOf(node).role() != Role::kLeader && IsStalled(node)) {
      const auto* const read = std::get_if<Read>(&request.body);
      met_stall_[request.id] = read != nullptr && read->consistency == Consistency::kLinearizable;
    }
  }

  void Answers(const SimNode& node, const Reply& reply) override {
    const auto* const refusal = std::get_if<Refusal>(&reply.result);
    if (met_stall_.erase(reply.id) == 0 && refusal != nullptr && refusal->is_disk_stalled &&
        !MayReachBacklog()) {
      Fail<kAtResponse>("refusal-reason", node, "refused request ", reply.id.value,
                        " for a stalled disk, but its disk was not stalled");
    }
  }

  void Rested(const SimNode& node) override {
    for (const auto& [id, must_be_refused] : met_stall_) {
      if (must_be_refused) {
        Fail<kAtWrite>("disk-stall", node, "accepted the linearizable read ", id.value,
                       ", but its disk is stalled");
      }
    }
  }

 private:
  bool IsStalled(const SimNode& node) const {
    return !storing_.empty() && std::max(RaftOf(node).now(), node.LocalTime()) >=
                                    storing_.front().second + node.config().raft.disk_stall_timeout;
  }

  std::deque<std::pair<WriteId, Instant>> storing_;
  std::map<RequestId, bool> met_stall_;  // pending requests, and whether each must be refused
};

// A write does not time out at a member that is applying committed entries, however long it has waited for its turn.
class WriteTimeoutChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void RequestArrives(const SimNode&, const Request& request) override {
    if (!std::holds_alternative<Read>(request.body)) {
      state_.writes.insert(request.id);
    }
  }
  void Answers(const SimNode&, const Reply& reply) override { state_.writes.erase(reply.id); }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const Index applied = node.replica().machine().applied_index();
    if (std::exchange(state_.applied, applied) != applied) {
      state_.applied_at = state_.last_step;
    }
    state_.last_step = RaftOf(node).now();
    state_.is_progressing =
        RaftOf(node).leader() != NodeId() && node.replica().is_applying() &&
        state_.last_step < state_.applied_at + node.config().raft.election_timeout;
  }

  void RequestCanceled(const SimNode& node, RequestId id) override {
    if (state_.is_progressing && state_.writes.contains(id)) {
      Fail("progress", node, "timed out write ", id.value, ", but is applying committed entries");
    }
  }

 private:
  struct State {
    std::set<RequestId> writes;
    Index applied;
    Instant applied_at;  // at the earliest
    Instant last_step;
    bool is_progressing = false;
  };

  State state_;
};

// A follower that has applied its leader's whole log holds no write for longer than the timeout of forwarding, whatever
// the write's deadline: either the write or its response was lost.
class LostWriteChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { arrivals_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (request.forwards && std::holds_alternative<kv::Transact>(request.body)) {
      arrivals_[request.id] = std::max(RaftOf(node).now(), node.LocalTime());
    }
  }
  void Answers(const SimNode&, const Reply& reply) override { arrivals_.erase(reply.id); }

  // A write that the leader has refused may be forwarded again.
  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const auto* const reply = std::get_if<raft::ForwardReply>(&message.body);
    if (reply != nullptr && reply->refusal != 0) {
      since_ = RaftOf(node).now();
    }
  }
  void ConnectionRefused(const SimNode& node, NodeId) override { since_ = RaftOf(node).now(); }
  // Time that passes at once gives a write that was not sent yet no chance to time out.
  void ClockChanged(const SimNode&) override { leadership_ = {}; }
  void Resumed(const SimNode&) override { leadership_ = {}; }

  void Rested(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    const std::pair leadership(raft.leader(), raft.current_term());
    // Followers forward from cluster version 4 on.
    if (std::exchange(leadership_, leadership) != leadership ||
        node.replica().machine().rules() < raft::kRulesWithHistory) {
      since_ = std::max(raft.now(), node.LocalTime());
    }
    if (arrivals_.empty() || raft.leader() == NodeId() || raft.role() == Role::kLeader) {
      return;
    }
    const auto& [id, arrival] = *arrivals_.begin();
    const Duration waited = raft.now() - std::max(arrival, since_);
    if (waited > ForwardingTimeout(raft.config()) + raft.config().election_timeout &&
        HasAppliedLogOfLeader(node)) {
      Fail("progress", node, "has held write ", id.value, " for ", waited.ns / 1'000'000,
           " ms, although it has applied all entries of its leader");
    }
  }

 private:
  bool HasAppliedLogOfLeader(const SimNode& node) const {
    const SimNode& leader = *context_.nodes[RaftOf(node).leader().value - 1];
    return leader.running() && RaftOf(leader).current_term() == RaftOf(node).current_term() &&
           RaftOf(leader).log().last_index() == node.replica().machine().applied_index();
  }

  std::map<RequestId, Instant> arrivals_;
  std::pair<NodeId, Term> leadership_;
  Instant since_;  // the last reason to forward a write again
};

// A write that a leader has appended ends once that node has applied an entry of a later term: it is then applied, or
// can never be committed.
class DeposedWriteChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { terms_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const std::optional<kv::Command> command =
        RaftOf(node).role() == Role::kLeader ? CommandOf(request) : std::nullopt;
    payload_ = command ? kv::EncodeCommand(*command, request.credentials) : Bytes();
    index_ = RaftOf(node).log().last_index().Next();
  }
  void RequestHandled(const SimNode& node, RequestId id) override {
    const raft::Log& log = RaftOf(node).log();
    if (payload_.size() > 0 && log.last_index() == index_ &&
        log.At(index_).payload.view() == payload_.view()) {
      terms_[id] = log.last().term;
    }
  }
  void Answers(const SimNode&, const Reply& reply) override { terms_.erase(reply.id); }

  void Rested(const SimNode& node) override {
    const Index applied = node.replica().machine().applied_index();
    if (!terms_.empty() && RaftOf(node).log().TermAt(applied) > terms_.begin()->second) {
      Fail("progress", node, "still holds write ", terms_.begin()->first.value, " of term ",
           terms_.begin()->second.value, ", but has applied an entry of a later term");
    }
  }

 private:
  // Of the last request, if it is appended immediately.
  Bytes payload_;
  Index index_;
  std::map<RequestId, Term> terms_;  // of the pending writes that were appended
};

// In the liveness phase, a healthy member logs no warning, except about a peer that is not healthy.
class WarningChecker : public Checker {
 public:
  using Checker::Checker;

  void Warns(const SimNode& node, std::string_view event,
             const std::vector<server::Field>& fields) override {
    const LivenessPhase& liveness = context_.liveness;
    const Duration timeout = Microseconds(context_.settings.election_timeout_us);
    if (!liveness.Covers(node.now() - timeout) || !liveness.IsTarget(node.id())) {
      return;
    }
    std::string text(event);
    for (const server::Field& field : fields) {
      if (field.name() == "peer" && !liveness.IsTarget({std::stoull(field.value())})) {
        return;
      }
      absl::StrAppend(&text, " ", field.name(), "=", field.value());
    }
    Fail("health-report", node, "is healthy, but logged the warning: ", text);
  }
};

// A member that cannot serve logs why, and ends its watches so that their clients move: those that require a leader
// after three election timeouts without one, and all once its log is stalled.
class OutageChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { state_ = {.last_step = RaftOf(node).now()}; }
  void ClockChanged(const SimNode&) override { state_.leaderless = state_.stalled = {}; }
  void Resumed(const SimNode& node) override { ClockChanged(node); }
  void LogWaits(const SimNode&, std::span<const raft::Write>) override { state_.is_writing = true; }
  void LogStored(const SimNode&, WriteId) override {
    state_.is_writing = false;
    state_.stalled = {};
  }
  void Warns(const SimNode&, std::string_view event, const std::vector<server::Field>&) override {
    state_.events.emplace(event);
  }

  void Rested(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    // The health monitor's interval. A longer step is a fault of the plan, which delays the monitor too.
    const Duration interval = Microseconds(context_.settings.election_timeout_us / 2);
    const Duration step =
        std::min(interval, raft.now() - std::exchange(state_.last_step, raft.now()));
    state_.leaderless = raft.leader() == NodeId() ? state_.leaderless + step : Duration();
    state_.stalled =
        state_.is_writing && raft.role() != Role::kLeader ? state_.stalled + step : Duration();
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
    const RpcPort* const port =
        node.machine().world.calls.PortAt(node.addresses().client.ToString());
    if (port != nullptr && port->HasWatchStream(/*requires_leader=*/!is_stalled)) {
      Fail("progress", node, "keeps a watch stream open, but has had ",
           is_stalled ? "a stalled log" : "no leader", " for ",
           (is_stalled ? state_.stalled : state_.leaderless).ns / 1'000'000, " ms");
    }
  }

 private:
  struct State {
    Instant last_step;
    Duration leaderless = {};
    Duration stalled = {};
    bool is_writing = false;
    std::set<std::string> events = {};  // of its warnings
  };

  State state_;
};

}  // namespace

void Checkers::AddStallCheckers() {
  if (context_.settings.node_tasks != 0) {
    AddToEach<OutageChecker>();
  }
  AddToEach<BacklogChecker>();
  AddToEach<StalledLogChecker>();
  AddToEach<WriteTimeoutChecker>();
  // In other plans, a follower may hold a write behind its checkpoint, or while it confirms a permission.
  if (context_.settings.backlog_bytes_max >= Settings().backlog_bytes_max &&
      context_.settings.auth == 0) {
    AddToEach<LostWriteChecker>();
  }
  AddToEach<DeposedWriteChecker>();
  AddToEach<WarningChecker>();
}

}  // namespace lockstep::sim
