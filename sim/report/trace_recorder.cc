#include "sim/report/trace_recorder.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "sim/check/judge/judge.h"
#include "sim/machine/node.h"
#include "sim/machine/node_services.h"
#include "sim/report/data_trace.h"
#include "sim/trace/describe.h"

namespace lockstep::sim::story {
namespace {

std::string Number(std::uint64_t number) { return std::to_string(number); }

std::vector<LogEntry> DescribeEntries(const std::vector<raft::Entry>& entries) {
  std::vector<LogEntry> described;
  for (const raft::Entry& entry : entries) {
    described.push_back({entry.index, entry.term, Describe(entry)});
  }
  return described;
}

State StateOf(const Replica& replica) {
  const raft::Node& node = replica.node();
  return {.role = node.role(),
          .term = node.current_term(),
          .voted_for = node.voted_for(),
          .leader = node.leader(),
          .last = node.log().last_index(),
          .durable = node.durable_index(),
          .commit = node.commit_index(),
          .applied = replica.machine().applied_index()};
}

// A transaction may have thousands of operations, and is sent many times.
std::string Abridged(const std::string& text) {
  constexpr std::size_t kTextMax = 200;
  return text.size() > kTextMax ? text.substr(0, kTextMax) + " ..." : text;
}

std::string VoteText(NodeId vote) {
  return vote == NodeId() ? "no vote" : "vote for " + NodeName(vote);
}

std::string DescribeStateChange(const State& before, const State& now) {
  std::string text;
  const auto add = [&](bool changed, const std::string& what) {
    if (changed) {
      text += (text.empty() ? "" : ", ") + what;
    }
  };
  add(before.role != now.role, sim::Name(now.role));
  add(before.term != now.term, "term " + Number(now.term.value));
  add(before.voted_for != now.voted_for, VoteText(now.voted_for));
  add(before.leader != now.leader,
      now.leader == NodeId() ? "no known leader" : "leader " + NodeName(now.leader));
  add(before.last != now.last, "last index " + Number(now.last.value));
  add(before.durable != now.durable, "durable " + Number(now.durable.value));
  add(before.commit != now.commit, "commit " + Number(now.commit.value));
  add(before.applied != now.applied, "applied " + Number(now.applied.value));
  return text;
}

// Omits an unknown outcome: outcomes are recorded separately, and an operation in flight has none yet.
std::string DescribeOperation(const history::Operation& record) {
  constexpr std::string_view kSuffix = " (unknown)";
  std::string text = history::Describe(record);
  if (record.outcome == history::Outcome::kUnknown && text.ends_with(kSuffix)) {
    text.resize(text.size() - kSuffix.size());
  }
  return text;
}

Event CrashEvent(const SimNode& node, const char* what, std::string text) {
  return {.kind = Kind::kCrash, .what = what, .node = node.number(), .text = std::move(text)};
}

// Explains why the message should not have reached `target`. Returns "" for a correctly addressed message.
std::string StrayNote(const raft::Message& message, ClusterId cluster, NodeId target) {
  if (message.cluster != cluster) {
    return ", which is another cluster's";
  }
  return message.to != target ? ", which is for " + NodeName(message.to) : "";
}

}  // namespace

void TraceRecorder::Record(Event event) {
  if (!on()) {
    return;
  }
  RecordExecutions();
  event.at = scheduler_.now();
  event.cluster = cluster_number_;
  event.text = EscapeBinary(event.text);
  trace_.Tell(event);
}

// The Judge executes entries while it checks a node's effects, after the recorder has seen those. So executions are
// recorded before the next event, or at the end of the step.
void TraceRecorder::RecordExecutions() {
  if (judge_ == nullptr) {
    return;
  }
  const Reference& reference = judge_->reference();
  for (executed_ = std::max(executed_, reference.base()); executed_ < reference.last_index();) {
    executed_ = executed_.Next();
    for (Event& event : ExecutionOf(executed_, judge_->canonical(), reference)) {
      event.at = scheduler_.now();
      event.text = EscapeBinary(event.text);
      event.node = MachineOf(event.node);
      event.cluster = cluster_number_;
      trace_.Tell(event);
    }
  }
}

// ---- Nodes

NodeId TraceRecorder::MachineOf(NodeId id) const {
  const auto found = machines_.find(id);
  return found == machines_.end() ? id : found->second;
}

void TraceRecorder::Loaded(const SimNode& machine, const StoredState& stored) {
  if (!on()) {
    return;
  }
  const NodeId node = machine.number();
  machines_[machine.id()] = node;
  At(node).id = machine.id();
  At(node).runs = true;
  At(node).recorded.reset();
  At(node).serving.clear();
  const raft::DurableState& log = stored.log;
  Record({.kind = Kind::kStart,
          .node = node,
          .peer = log.hard_state.voted_for,
          .term = log.hard_state.current_term,
          .index = log.base.index,
          .base_term = log.base.term,
          .entries = DescribeEntries(log.entries),
          .text = "starts" +
                  (machine.id() == node ? "" : " as node " + Number(machine.id().value)) +
                  " at index " + Number(stored.image.summary.applied_index.value) + " with " +
                  Number(log.entries.size()) + (log.entries.size() == 1 ? " entry" : " entries") +
                  ", term " + Number(log.hard_state.current_term.value)});
}

void TraceRecorder::Stops(const SimNode& node, bool power_cut) {
  At(node.number()).runs = false;
  if (node.exits_voluntarily()) {
    Record(CrashEvent(node, "stop", "stops: " + node.stop_reason()));
  } else if (power_cut) {
    Record(CrashEvent(node, "power", "loses power"));
  } else {
    Record(CrashEvent(node, "process", "is killed"));
  }
}

void TraceRecorder::GivenUp(const SimNode& node) {
  Record(CrashEvent(node, "given-up", "is given up: " + node.stop_reason()));
}

void TraceRecorder::Paused(const SimNode& node) {
  At(node.number()).paused = true;
  Record({.kind = Kind::kPause, .node = node.number(), .text = "pauses"});
}

void TraceRecorder::Resumed(const SimNode& node) {
  At(node.number()).paused = false;
  Record({.kind = Kind::kResume, .node = node.number(), .text = "goes on"});
}

void TraceRecorder::EffectsTaken(const SimNode& machine, const Effects& effects) {
  if (!on()) {
    return;
  }
  const NodeId node = machine.number();
  if (effects.write.has_value()) {
    RecordWrite(node, *effects.write);
  }
  RecordState(node, StateOf(machine.replica()));
  // Notices come last, so that the report shows the node's new state at each of them.
  for (const raft::Event& event : effects.events) {
    Record({.kind = Kind::kNotice,
            .what = sim::Name(event.kind),
            .node = node,
            .peer = event.peer,
            .term = event.term,
            .index = event.index,
            .text = Describe(event)});
  }
  for (const WatchResponse& response : effects.watch_answers) {
    Record(WatchResponded(node, response));
  }
}

void TraceRecorder::RequestArrives(const SimNode& node, const Request& request) {
  if (on()) {
    At(node.number()).serving[request.id] = Abridged(Describe(request));
  }
}

// Runs before the checkers see the reply, so that the trace of a violation includes it.
void TraceRecorder::Responds(const SimNode& node, const Reply& reply) {
  if (!on()) {
    return;
  }
  const auto request = At(node.number()).serving.extract(reply.id);
  Record({.kind = Kind::kServe,
          .node = node.number(),
          .text = "serves " + (request.empty() ? "a request" : request.mapped()) + ": " +
                  Describe(reply)});
}

void TraceRecorder::WatchArrives(const SimNode& node, WatchStreamId stream,
                                 const WatchRequest& request) {
  if (on()) {
    Record(WatchRequested(node.number(), stream, request));
  }
}

void TraceRecorder::WatchStreamCloses(const SimNode& node, WatchStreamId stream) {
  Record(WatchClosed(node.number(), stream));
}

void TraceRecorder::StepDone(const SimNode&) {
  if (on()) {
    RecordExecutions();
  }
}

void TraceRecorder::RecordWrite(NodeId node, const raft::Write& write) {
  const auto record = [&](Event event, const std::string& text) {
    event.node = node;
    event.number = write.id.value;
    event.text = "write " + Number(write.id.value) + ": " + text;
    Record(std::move(event));
  };
  if (const auto& state = write.hard_state) {
    record({.kind = Kind::kVote, .peer = state->voted_for, .term = state->current_term},
           "term " + Number(state->current_term.value) + ", " + VoteText(state->voted_for));
  }
  if (const auto& base = write.reset_to) {
    record({.kind = Kind::kReset, .index = base->index, .base_term = base->term},
           "the log begins after " + Describe(*base));
  }
  if (!write.entries.empty()) {
    const raft::Entry& first = write.entries.front();
    record({.kind = Kind::kAppend, .index = first.index, .entries = DescribeEntries(write.entries)},
           "entries from " + Describe(raft::LogPosition{first.index, first.term}) + ", " +
               Number(write.entries.size()) + " of them: " + Describe(first) +
               (write.entries.size() > 1 ? " …" : ""));
  }
  if (const auto& base = write.compact_to) {
    record({.kind = Kind::kCompact, .index = base->index, .base_term = base->term},
           "the log is not needed up to " + Describe(*base));
  }
}

void TraceRecorder::RecordState(NodeId node, const State& state) {
  // The first state of a process is recorded in full.
  constexpr State kNothing{.role = raft::Role{0}};
  std::optional<State>& recorded = At(node).recorded;
  if (recorded == state) {
    return;
  }
  Record({.kind = Kind::kState,
          .node = node,
          .term = state.term,
          .state = state,
          .text = "now " + DescribeStateChange(recorded.value_or(kNothing), state)});
  recorded = state;
}

void TraceRecorder::LogWriteQueued(const SimNode& node, std::span<const raft::Write> writes) {
  if (on()) {
    Record({.kind = Kind::kLogBegin,
            .node = node.number(),
            .number = writes.back().id.value,
            .text = "begins to store writes up to " + Number(writes.back().id.value)});
  }
}

void TraceRecorder::LogStored(const SimNode& node, WriteId last) {
  if (on()) {
    Record({.kind = Kind::kLogEnd,
            .node = node.number(),
            .number = last.value,
            .text = "has stored writes up to " + Number(last.value)});
  }
}

void TraceRecorder::StateWriteQueued(const SimNode& node, const StateWork& work) {
  RecordStateWork(Kind::kStateBegin, node.number(), work, "begins to store");
}

void TraceRecorder::StateStored(const SimNode& node, const StateWork& work,
                                const PartOutcome& outcome) {
  if (outcome.rejected.empty()) {
    RecordStateWork(Kind::kStateEnd, node.number(), work, "has stored");
  }
}

// Records a checkpoint, or the last chunk of a snapshot, which installs it.
void TraceRecorder::DiskJobDone(const SimNode& node, const char* job, std::uint64_t read,
                                std::uint64_t written) {
  if (on()) {
    Record({.kind = Kind::kNotice,
            .what = "disk-job",
            .node = node.number(),
            .text = absl::StrCat(job, " reads ", read, " and writes ", written, " bytes")});
  }
}

void TraceRecorder::RecordStateWork(Kind kind, NodeId node, const StateWork& work,
                                    const char* verb) {
  if (!on() || !work.summary.has_value()) {
    return;
  }
  const auto* checkpoint = std::get_if<Checkpoint>(&work.write);
  const CheckpointId id =
      checkpoint != nullptr ? checkpoint->id : std::get<ReceivedPart>(work.write).id;
  const std::string what = checkpoint != nullptr ? "checkpoint" : "installation";
  const Index applied = work.summary->applied_index;
  Record({.kind = kind,
          .what = what,
          .node = node,
          .number = id.value,
          .index = applied,
          .text = std::string(verb) + " the " + what + " of index " + Number(applied.value)});
}

// ---- Messages

void TraceRecorder::RecordMessage(Kind kind, const raft::Message& message, const Route& route,
                                  std::string text) {
  const bool at_receiver = kind == Kind::kReceive;
  Record({.kind = kind,
          .what = NameOf(message),
          .node = at_receiver ? route.to : route.from,
          .peer = at_receiver ? route.from : route.to,
          .number = route.number,
          .term = message.term,
          .text = std::move(text)});
}

void TraceRecorder::Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) {
  if (!on()) {
    return;
  }
  const NodeId to = node.services().links().MachineOf(message.to);
  if (to == NodeId()) {
    return Record(
        {.kind = Kind::kNote,
         .node = node.number(),
         .text = "has no route to node " + Number(message.to.value) + ": " + Describe(message)});
  }
  RecordMessage(Kind::kSend, message, {node.number(), to, number},
                "-> " + NodeName(to) + " " + Describe(message));
}

void TraceRecorder::Straying(const raft::Message& message, const Route& route) {
  if (on()) {
    RecordMessage(Kind::kSend, message, route,
                  "-> " + NodeName(route.to) + " " + Describe(message) +
                      StrayNote(message, cluster_, At(route.to).id));
  }
}

void TraceRecorder::Duplicated(const raft::Message& message, const Route& route) {
  if (on()) {
    RecordMessage(Kind::kDuplicate, message, route,
                  "message to " + NodeName(route.to) + " is duplicated: " + Describe(message));
  }
}

void TraceRecorder::Lost(const raft::Message& message, const Route& route, const char* why) {
  if (on()) {
    RecordMessage(Kind::kLost, message, route,
                  "message to " + NodeName(route.to) + " " + why + ": " + Describe(message));
  }
}

void TraceRecorder::Delivered(const raft::Message& message, const Route& route) {
  if (!on()) {
    return;
  }
  const Node& target = At(route.to);
  if (!target.runs) {
    return Lost(message, route, "reaches nobody, it is down");
  }
  RecordMessage(Kind::kReceive, message, route,
                "<- " + NodeName(route.from) + " " + Describe(message) +
                    StrayNote(message, cluster_, target.id) +
                    (target.paused ? ", which waits for the end of the pause" : ""));
}

// ---- Clients

void TraceRecorder::Invoked(std::size_t client, std::uint64_t operation,
                            const history::Operation& record) {
  if (on()) {
    Record({.kind = Kind::kInvoke,
            .what = history::Name(record.action),
            .client = client,
            .number = operation,
            .text = "begins " + DescribeOperation(record)});
  }
}

void TraceRecorder::Returned(std::size_t client, std::uint64_t operation,
                             const history::Operation& record) {
  if (on()) {
    Record({.kind = Kind::kReturn,
            .what = history::Name(record.outcome),
            .client = client,
            .number = operation,
            .text = "ends " + DescribeOperation(record) + ": " + history::Name(record.outcome)});
  }
}

void TraceRecorder::Requested(const Attempt& attempt, const std::string& request,
                              std::optional<std::uint64_t> operation, std::uint64_t call) {
  Record({.kind = Kind::kRequest,
          .node = attempt.node,
          .client = attempt.client,
          .number = attempt.number,
          .operation = operation,
          .call = call,
          .text = "-> " + NodeName(attempt.node) + " request " + Number(attempt.number) + ": " +
                  Abridged(request)});
}

void TraceRecorder::Reached(const Attempt& attempt, CallStage stage) {
  const std::string request = "request " + Number(attempt.number);
  const std::string client = "c" + Number(attempt.client);
  const Node& node = At(attempt.node);
  switch (stage) {
    case CallStage::kArrived:
      return RecordAttempt(Kind::kArrive, attempt,
                           "<- " + client + " " + request +
                               (!node.runs    ? ", and is down"
                                : node.paused ? ", and is paused"
                                              : ""));
    case CallStage::kResponded:
      return RecordAttempt(Kind::kAnswer, attempt, "-> " + client + " to " + request);
    case CallStage::kLost:
      return RecordAttempt(Kind::kLost, attempt,
                           "the connection for " + request + " of " + client + " breaks");
  }
}

void TraceRecorder::Replied(const Attempt& attempt, const std::string& response) {
  RecordAttempt(Kind::kReply, attempt,
                "<- " + NodeName(attempt.node) + " to request " + Number(attempt.number) + ": " +
                    Abridged(response));
}

void TraceRecorder::RecordAttempt(Kind kind, const Attempt& attempt, std::string text) {
  Record({.kind = kind,
          .node = attempt.node,
          .client = attempt.client,
          .number = attempt.number,
          .text = std::move(text)});
}

// ---- Calls

void TraceRecorder::Called(const Call& call, const std::string& action, const std::string& text) {
  Record({.kind = Kind::kCall,
          .what = action,
          .node = call.node,
          .client = call.client,
          .number = call.number,
          .text = "begins " + text});
}

void TraceRecorder::CallEnded(const Call& call, history::Outcome outcome, const std::string& action,
                              const std::string& result) {
  Record({.kind = Kind::kCallEnd,
          .what = history::Name(outcome),
          .node = call.node,
          .client = call.client,
          .number = call.number,
          .text = "ends " + action + ": " + history::Name(outcome) +
                  (result.empty() ? "" : ", " + result)});
}

// ---- The end

void TraceRecorder::RecordVerdict(Event verdict) {
  if (operations_ != nullptr) {
    verdict.totals = {.events = scheduler_.popped(), .operations = *operations_};
  }
  Record(std::move(verdict));
}

void TraceRecorder::Clean() {
  RecordVerdict(
      {.kind = Kind::kVerdict, .what = "clean", .text = "nothing that is checked was broken"});
}

void TraceRecorder::Violated(const std::string& property, const std::string& text,
                             const std::vector<Evidence>& evidence) {
  Event verdict{.kind = Kind::kVerdict, .what = property, .evidence = evidence, .text = text};
  // Evidence names nodes by ID, but events belong to machines.
  for (Evidence& each : verdict.evidence) {
    each.node = MachineOf(each.node);
  }
  RecordVerdict(std::move(verdict));
}

}  // namespace lockstep::sim::story
