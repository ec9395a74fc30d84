// The fault injector. Begins and ends faults as the table in faults.h specifies, crashes nodes, and restarts them as a
// supervisor would.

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
#include "sim/base/causes.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/check/judge/judge.h"
#include "sim/disk/disk.h"
#include "sim/faults/faults.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/fault.h"
#include "sim/plan/plan.h"
#include "sim/report/trace_recorder.h"
#include "sim/trace/trace.h"
#include "sim/workload/client.h"
#include "sim/workload/operator.h"

namespace lockstep::sim {

// Returns the machine of the running leader with the highest term, or 0 if there is none.
NodeId LeaderOf(const Nodes& nodes);

class ProcedureRunner;
class Program;
class Users;

// The components of the simulation that faults act on.
struct Targets {
  const Plan& plan;
  Nodes& nodes;
  Network& network;
  Clients& clients;  // send single requests
  Users& users;      // run multi-request workloads
  Program& program;  // makes the calls of an external program
  Operator& operators;
  ProcedureRunner& procedures;
  const Judge& judge;
  Scheduler& scheduler;
  ProbeCounts& probes;
};

class Nemesis;

// A fault that has begun. Its address is stable until the run ends.
struct ActiveFault {
  SimTime now() const { return targets.scheduler.now(); }
  bool has_target() const { return !RowOf(fault.kind).node || id != NodeId(); }
  // Fault::amount, as a number or in microseconds.
  std::uint64_t Count() const { return static_cast<std::uint64_t>(fault.amount); }
  Duration Time() const { return Microseconds(fault.amount); }

  // ---- These three require that the fault targets a node.

  SimNode& node() const { return *targets.nodes[id.value - 1]; }
  // Crashes the node if it has a process, and restarts it after Fault::lasts.
  void Crash(void (SimNode::*how)() = &SimNode::Crash) const;
  // Sets how long the node stays down when it next crashes or stops.
  void SetDowntime(Duration downtime) const;

  // Schedules a call of FaultRow::tick after `delay`, unless the fault has ended by then.
  void TickAfter(Duration delay) const;

  Nemesis& nemesis;
  const Targets& targets;
  const Fault fault;
  const std::size_t number;  // index among the run's faults
  NodeId id{};               // the number of the target machine, or 0
  bool ended = false;
  bool affects_links = false;  // a flapping link alternates
  struct DiskCopy {
    std::unique_ptr<Disk> disk;
    std::uint32_t restart_count = 0;
    raft::HardState hard_state;
    Index last_index;
  };
  DiskCopy copy{};  // taken by `revert-disk`
};

class Nemesis {
 public:
  // REQUIRES: all referenced objects outlive this.
  Nemesis(const Targets& targets, Trace& trace, story::TraceRecorder& recorder, Causes& causes);

  // Begins `fault` now, regardless of Fault::at. Returns the number to pass to End().
  // REQUIRES: the fault passes sim::Validate().
  std::size_t Begin(const Fault& fault);
  // Does nothing if the fault has already ended.
  void End(std::size_t number);
  // Ends the faults that have begun, and starts the nodes. Unlike after Heal(), more faults may follow.
  void EndAll();
  // Ends the faults that would never end, and starts their nodes. Keep-alives are withheld until their lease expires.
  void EndEndless();

  // Handles kFaultEnd, kFaultTurn (a fault's tick) and kRestart events.
  void Handle(const Event& event);

  // Crashes the nodes that lost power or exited during the last event, and upgrades those that a leader reports as
  // outdated. Must be called after each event.
  void ApplyPendingCrashes();

  // Ends all faults except the lasting ones (kForever), makes links and disks reliable, and starts every node that can
  // start.
  void Heal();
  // Returns the faults that Heal() left in place.
  const LastingFaults& lasting() const { return lasting_; }
  void EndLastingFaults();
  // Undoes EndLastingFaults().
  void RepeatLastingFaults();

  // Includes the faults that have ended, and those that found no target.
  const std::deque<ActiveFault>& faults() const { return faults_; }
  // Returns the kinds of all faults that have begun, in order, except those that found no target.
  std::vector<FaultKind> BegunKinds() const;

  // Whether a fault that may corrupt or lose files has hit the machine.
  bool HasCorrupted(NodeId machine) const;

  // The node restarts after `downtime`.
  void Crash(SimNode& node, Duration downtime, void (SimNode::*how)() = &SimNode::Crash);
  void CrashIfRunning(SimNode& node, Duration downtime, void (SimNode::*how)() = &SimNode::Crash);
  // The time that the node stays down when it next crashes or exits.
  Duration& downtime(NodeId id) { return downtime_[id.value - 1]; }

 private:
  static bool IsLasting(const ActiveFault& active) {
    return !active.ended && active.fault.lasts == kForever;
  }
  bool IsKeptDown(NodeId id) const;
  void StartAll();
  bool NeedsUpgrade(const SimNode& node) const;
  void Upgrade(SimNode& node);
  void Restart(const Event& event);

  const Targets targets_;
  Trace& trace_;
  story::TraceRecorder& recorder_;
  Causes& causes_;

  std::vector<Duration> downtime_;
  std::map<NodeId, SimTime> upgrades_;  // when each pending upgrade is due
  std::deque<ActiveFault> faults_;
  LastingFaults lasting_;
  bool healed_ = false;
};

// Delays faults until a probe fires, so that they hit brief or one-time states.
// Listens to all nodes, to know which one fired a probe.
class Triggers : public NodeListener {
 public:
  // REQUIRES: `probes` outlives this.
  explicit Triggers(ProbeCounts& probes) : probes_(probes) {}

  // REQUIRES: the fault has a trigger.
  void Arm(const Fault& fault) { armed_.push_back({fault, probes_.Of(*fault.trigger)}); }

  void Disarm() { armed_.clear(); }

  // Removes and returns the faults whose probes have fired since Arm(). Must be called after each event.
  std::vector<Fault> TakeDue();

  void BeforeInput(const SimNode& node, Instant local) override;
  void Stops(const SimNode& node, bool power_cut) override;

 private:
  struct Armed {
    Fault fault;
    std::uint64_t count = 0;  // the probe's count at Arm()
  };

  ProbeCounts& probes_;
  std::vector<Armed> armed_;
  NodeId active_;  // the node that ran in this event, or 0
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_NEMESIS_H_
