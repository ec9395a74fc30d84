// Makes events of what the world, its nodes, its network and its clients do. Each function is
// called where the fact happens, returns at once if nobody listens, and changes nothing.

#ifndef LOCKSTEP_SIM_STORY_TELLER_H_
#define LOCKSTEP_SIM_STORY_TELLER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/replica.h"
#include "sim/base/scheduler.h"
#include "sim/history/history.h"
#include "sim/machine/network.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/plan.h"
#include "sim/trace/event.h"
#include "sim/trace/trace.h"

namespace lockstep::sim::story {

class Teller : public NodeListener, public NetworkListener {
 public:
  Teller(Trace& trace, const Scheduler& scheduler, ClusterId cluster, std::size_t nodes)
      : trace_(trace), scheduler_(scheduler), cluster_(cluster), nodes_(nodes) {}

  // For events that others put into words.
  bool on() const { return trace_.on(); }
  void Tell(Event event);

  // ---- Nodes

  void Loaded(const SimNode& node, const StoredState& stored) override;
  void Stops(const SimNode& node, bool power_cut) override;
  void GivenUp(const SimNode& node) override;
  void Paused(const SimNode& node) override;
  void Resumed(const SimNode& node) override;
  void EffectsTaken(const SimNode& node, const Effects& effects) override;
  void LogWaits(const SimNode& node, std::span<const raft::Write> writes) override;
  void LogStored(const SimNode& node, WriteId last) override;
  void StateWaits(const SimNode& node, const StateWork& work) override;
  void StateStored(const SimNode& node, const StateWork& work, const PartOutcome& outcome) override;

  // ---- Messages, each with a number of its own

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override;
  void Straying(const raft::Message& message, std::uint64_t number, NodeId target) override;
  void Duplicated(const raft::Message& message, std::uint64_t number) override;
  void Lost(const raft::Message& message, std::uint64_t number, const char* why) override;
  void Delivered(const raft::Message& message, std::uint64_t number, NodeId target) override;

  // ---- Clients. An operation is its position in the history; none while a session is opened.

  void Invoked(std::size_t client, std::uint64_t operation, const history::Operation& record);
  void Returned(std::size_t client, std::uint64_t operation, const history::Operation& record);
  void Requested(std::size_t client, NodeId node, RequestId request,
                 std::optional<std::uint64_t> operation);
  void Arrived(std::size_t client, NodeId node, RequestId request);
  void Answered(std::size_t client, NodeId node, const Reply& reply);
  void Replied(std::size_t client, NodeId node, RequestId request);
  void RequestLost(std::size_t client, NodeId node, RequestId request, bool is_reply);

  // ---- Calls outside the history, and notes

  // The number of the next call or note, from 1. It does not depend on whether anybody listens.
  std::uint64_t NextCall() { return ++calls_; }

  // ---- Faults

  void Healed();

  // ---- The end

  void Clean();
  void Violated(const std::string& property, const std::string& text,
                const std::vector<Evidence>& evidence);

 private:
  struct Node {
    bool runs = false;
    bool paused = false;
    std::optional<State> told;
  };

  void TellWrite(NodeId node, const raft::Write& write);
  void TellState(NodeId node, const State& state);
  void TellStateWork(Kind kind, NodeId node, const StateWork& work, const char* verb);
  void TellMessage(Kind kind, const raft::Message& message, std::uint64_t number, std::string text);
  Node& At(NodeId node) { return nodes_[node.value - 1]; }

  Trace& trace_;
  const Scheduler& scheduler_;
  const ClusterId cluster_;
  std::vector<Node> nodes_;  // by id - 1
  std::uint64_t calls_ = 0;
};

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_STORY_TELLER_H_
