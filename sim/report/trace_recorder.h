// Records the actions of nodes, the network and clients as trace events. Recording never affects the run. Frequent
// callbacks return early while tracing is off. `story` is the namespace of trace events. The verdict, the last event,
// says whether the run passed.

#ifndef LOCKSTEP_SIM_REPORT_TRACE_RECORDER_H_
#define LOCKSTEP_SIM_REPORT_TRACE_RECORDER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/replica.h"
#include "sim/base/scheduler.h"
#include "sim/history/history.h"
#include "sim/machine/network.h"
#include "sim/machine/node_listener.h"
#include "sim/machine/rpc_network.h"
#include "sim/plan/plan.h"
#include "sim/trace/event.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
class Judge;
}

namespace lockstep::sim::story {

// The fields that the events of one call share.
struct Call {
  std::uint64_t number = 0;               // from TraceRecorder::NextCall()
  std::optional<std::uint64_t> client{};  // none: an operator
  NodeId node{};                          // the target, or 0 for any
};

// One request of a client's operation.
struct Attempt {
  std::uint64_t number = 0;  // from TraceRecorder::NextCall()
  std::uint64_t client = 0;
  NodeId node;
};

class TraceRecorder : public NodeListener, public NetworkListener {
 public:
  TraceRecorder(Trace& trace, const Scheduler& scheduler, ClusterId cluster, std::size_t nodes,
                std::uint16_t cluster_number = 1)
      : trace_(trace),
        scheduler_(scheduler),
        cluster_(cluster),
        cluster_number_(cluster_number),
        nodes_(nodes) {}

  // Sets the sources of the committed data and of the verdict's counts. REQUIRES: both outlive all events.
  void SetSources(const Judge& judge, const OperationCounts& operations) {
    judge_ = &judge;
    operations_ = &operations;
  }

  // Whether Record() has an effect. Check it before formatting an event. Nothing is recorded after the verdict.
  bool on() const { return trace_.on(); }
  void Record(Event event);
  std::size_t node_count() const { return nodes_.size(); }

  // ---- Nodes

  void Loaded(const SimNode& node, const StoredState& stored) override;
  void Stops(const SimNode& node, bool power_cut) override;
  void GivenUp(const SimNode& node) override;
  void Paused(const SimNode& node) override;
  void Resumed(const SimNode& node) override;
  void EffectsTaken(const SimNode& node, const Effects& effects) override;
  void RequestArrives(const SimNode& node, const Request& request) override;
  void Responds(const SimNode& node, const Reply& reply) override;
  void WatchArrives(const SimNode& node, WatchStreamId stream,
                    const WatchRequest& request) override;
  void WatchStreamCloses(const SimNode& node, WatchStreamId stream) override;
  void StepDone(const SimNode& node) override;
  void LogWriteQueued(const SimNode& node, std::span<const raft::Write> writes) override;
  void LogStored(const SimNode& node, WriteId last) override;
  void StateWriteQueued(const SimNode& node, const StateWork& work) override;
  void StateStored(const SimNode& node, const StateWork& work, const PartOutcome& outcome) override;
  void DiskJobDone(const SimNode& node, const char* job, std::uint64_t read,
                   std::uint64_t written) override;

  // ---- Messages, each with a number of its own

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override;
  // The message reaches `route.to`, to which it was not addressed.
  void Straying(const raft::Message& message, const Route& route) override;
  void Duplicated(const raft::Message& message, const Route& route) override;
  void Lost(const raft::Message& message, const Route& route, const char* why) override;
  void Delivered(const raft::Message& message, const Route& route) override;

  // ---- Clients. An operation is its position in the history; a request may belong to a call instead, or to neither.

  void Invoked(std::size_t client, std::uint64_t operation, const history::Operation& record);
  void Returned(std::size_t client, std::uint64_t operation, const history::Operation& record);
  // REQUIRES, for these three: on().
  void Requested(const Attempt& attempt, const std::string& request,
                 std::optional<std::uint64_t> operation, std::uint64_t call);
  void Reached(const Attempt& attempt, CallStage stage);
  void Replied(const Attempt& attempt, const std::string& response);

  // ---- Calls outside the history, and notes

  // Returns the number of the next call or note, from 1. The numbers do not depend on whether tracing is on.
  std::uint64_t NextCall() { return ++calls_; }
  // REQUIRES, for these two: on(). `action` names the kind of call; `result` may be empty.
  void Called(const Call& call, const std::string& action, const std::string& text);
  void CallEnded(const Call& call, history::Outcome outcome, const std::string& action,
                 const std::string& result);

  // ---- The end of the faults, and of the run

  void Healed() { Record({.kind = Kind::kHeal, .text = "faults end, except lasting ones"}); }
  // These two record the verdict.
  void Clean();
  void Violated(const std::string& property, const std::string& text,
                const std::vector<Evidence>& evidence);

 private:
  struct Node {
    NodeId id;
    bool runs = false;
    bool paused = false;
    std::optional<State> recorded;
    std::map<RequestId, std::string> serving;  // descriptions of pending requests
  };

  // Records what the entries that were committed since the last call did to the data.
  void RecordExecutions();
  void RecordVerdict(Event verdict);
  void RecordWrite(NodeId node, const raft::Write& write);
  void RecordState(NodeId node, const State& state);
  void RecordStateWork(Kind kind, NodeId node, const StateWork& work, const char* verb);
  void RecordMessage(Kind kind, const raft::Message& message, const Route& route, std::string text);
  void RecordAttempt(Kind kind, const Attempt& attempt, std::string text);
  // Returns the machine on which node `id` has run, or `id` if it has not.
  NodeId MachineOf(NodeId id) const;
  Node& At(NodeId node) { return nodes_[node.value - 1]; }

  Trace& trace_;
  const Scheduler& scheduler_;
  const ClusterId cluster_;
  const std::uint16_t cluster_number_;
  std::vector<Node> nodes_;            // by machine number - 1
  std::map<NodeId, NodeId> machines_;  // by node ID
  std::uint64_t calls_ = 0;
  const Judge* judge_ = nullptr;
  const OperationCounts* operations_ = nullptr;
  Index executed_;  // the last entry whose execution is recorded
};

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_TRACE_RECORDER_H_
