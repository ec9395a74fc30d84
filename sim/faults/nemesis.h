// What strikes a world, and what puts it right again: begins and ends faults as their rows say
// (sim/faults), cuts the power of nodes and starts them again, as a supervisor does.

#ifndef LOCKSTEP_SIM_FAULTS_NEMESIS_H_
#define LOCKSTEP_SIM_FAULTS_NEMESIS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "core/types.h"
#include "sim/base/fault_free_period.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/check/model/judge.h"
#include "sim/disk/disk.h"
#include "sim/faults/lasting.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/plan/fault.h"
#include "sim/plan/plan.h"
#include "sim/report/trace_recorder.h"
#include "sim/trace/trace.h"
#include "sim/workload/client.h"
#include "sim/workload/operator.h"

namespace lockstep::sim {

// The running node that leads, of several that think so the one of the latest term; 0 if none.
NodeId LeaderOf(const Nodes& nodes);

class Users;

// What faults strike, and where they leave their marks.
struct Targets {
  const Plan& plan;
  Nodes& nodes;
  Network& network;
  Clients& clients;
  Users& users;
  Operator& operators;
  const Judge& judge;
  Scheduler& scheduler;
  ProbeCounts& probes;
};

class Nemesis;

// A fault that has begun. It stays where it is until the run ends.
struct Strike {
  SimTime now() const { return at.scheduler.now(); }
  // Fault::amount, as a number or in microseconds.
  std::uint64_t Count() const { return static_cast<std::uint64_t>(fault.amount); }
  Duration Time() const { return Microseconds(fault.amount); }

  // ---- Of the node that it strikes. REQUIRES: it strikes one.

  SimNode& node() const { return *at.nodes[id.value - 1]; }
  // Crashes it if it runs. It starts again after Fault::lasts.
  void Crash(void (SimNode::*how)() = &SimNode::Crash) const;
  // It does so for so long when it next crashes or stops.
  void StaysDownFor(Duration downtime) const;

  // Lets FaultRow::turn be called after so long, if the fault has not ended then.
  void TurnAfter(Duration delay) const;

  Nemesis& nemesis;
  const Targets& at;
  const Fault fault;
  const std::size_t number;  // counts the faults of the run
  NodeId id{};               // of the node that it strikes, 0 if none
  bool ended = false;
  std::vector<std::pair<NodeId, NodeId>> cuts{};  // that it has made in the network
  struct DiskCopy {
    std::unique_ptr<Disk> disk;
    std::uint32_t life = 0;  // of the node
    raft::HardState hard_state;
    Index last_index;
  };
  DiskCopy copy{};  // that it has taken of the node's disk
};

class Nemesis {
 public:
  // REQUIRES: everything named outlives this.
  Nemesis(const Targets& targets, Trace& trace, story::TraceRecorder& story,
          FaultFreePeriod& fault_free);

  // Lets a fault begin now, whatever its own time says. Returns the number to end it with.
  // REQUIRES: what sim::Validate() says of a fault.
  std::size_t Begin(const Fault& fault);
  // Ends it, if it has not ended and has an end.
  void End(std::size_t number);

  // Handles kFaultEnd, kFaultTurn and kRestart events.
  void Handle(const Event& event);

  // Crashes the nodes whose power went during the last event, or that stop by themselves, and
  // upgrades those that their leader's operator is told to. To be called after each event.
  void CrashWhatIsDue();

  // Ends all faults but the lasting ones, makes links and disks perfect, and starts what can be started.
  void Heal();
  // Those that Heal() has left.
  const LastingFaults& lasting() const { return lasting_; }
  void EndLastingFaults();
  // Begins those again that EndLastingFaults() has ended.
  void RepeatLastingFaults();

  // The faults that struck somebody, in order.
  std::vector<FaultKind> Begun() const;

  // The node starts again after `downtime`.
  void Crash(SimNode& node, Duration downtime, void (SimNode::*how)() = &SimNode::Crash);
  void CrashIfRunning(SimNode& node, Duration downtime, void (SimNode::*how)() = &SimNode::Crash);
  // How long the node stays down when it next crashes or stops by itself.
  Duration& downtime(NodeId id) { return downtime_[id.value - 1]; }

 private:
  static bool IsLasting(const Strike& strike) {
    return !strike.ended && strike.fault.lasts == kForever;
  }
  bool IsKeptDown(NodeId id) const;
  void StartAll();
  bool IsToBeUpgraded(const SimNode& node) const;
  void Upgrade(SimNode& node);
  void Restart(const Event& event);

  const Targets targets_;
  Trace& trace_;
  story::TraceRecorder& story_;
  FaultFreePeriod& fault_free_;

  std::vector<Duration> downtime_;
  std::map<NodeId, SimTime> upgrades_;  // that operators have planned
  std::deque<Strike> strikes_;
  LastingFaults lasting_;
  bool healed_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_NEMESIS_H_
