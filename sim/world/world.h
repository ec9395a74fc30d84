// A plan's nodes, clients and faults, run to the end: a phase with faults, in which safety is checked, then one in
// which a healthy quorum must serve every request in time (docs/simulator/model.md).

#ifndef LOCKSTEP_SIM_WORLD_WORLD_H_
#define LOCKSTEP_SIM_WORLD_WORLD_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/buggify.h"
#include "core/types.h"
#include "sim/base/phases.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/check/checker.h"
#include "sim/check/judge/judge.h"
#include "sim/check/membership/identities.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/machine/rpc_network.h"
#include "sim/plan/plan.h"
#include "sim/program/program.h"
#include "sim/report/trace_recorder.h"
#include "sim/trace/trace.h"
#include "sim/workload/client.h"
#include "sim/workload/operator.h"
#include "sim/workload/users.h"
#include "sim/world/backups.h"
#include "sim/world/saturation.h"

namespace lockstep::sim {

// What a run throws that is cut off: it says nothing about the plan.
struct OutOfEvents {};

// One at a time in a process: see SeedSqlite().
class World {
 public:
  // REQUIRES: Validate(plan) is empty; plan and trace outlive the world.
  World(const Plan& plan, Trace& trace);

  // Starts all nodes, and runs the application's setup action. To be called first, and once.
  void Start();

  // Runs the plan to its end and checks everything. Throws Violation or AssertionFailure as soon as
  // something is wrong, and OutOfEvents after `events_max` events.
  void Run(std::optional<std::uint64_t> events_max = std::nullopt);

  // Runs until the time of an external program's input, and handles it. Throws as Run() does.
  void Handle(const ProgramInput& input);
  Program& program() { return program_; }
  SimTime next_event_time() const {
    return scheduler_.empty() ? SimTime::Never() : scheduler_.next_time();
  }

  // ---- In parts, for tests that tell a story

  // Handles the next event. REQUIRES: there is one, which is always so while a node runs.
  void Step();
  // Handles everything due until `time` has come.
  void RunUntil(SimTime time);

  // Lets a fault begin now, whatever its own time says. Returns the number to end it with.
  std::size_t BeginFault(const Fault& fault) { return nemesis_.Begin(fault); }
  // Ends it, if it has not ended and has an end.
  void EndFault(std::size_t number) { nemesis_.End(number); }

  // Ends all faults but the lasting ones: nodes start, clocks run, and links and disks are perfect. Clients wait as
  // long as it takes.
  void Heal();

  // After Heal(): every client has its response, and all healthy nodes have applied all there is and know the same
  // leader.
  bool Settled() const;
  // How long that may take after Heal(), and after an operation began, counted for each operation
  // on its own (docs/simulator/model.md).
  Duration SettlingBound() const;
  // Whether the nodes that can work, now or once they are started, are a majority of each
  // configuration that somebody goes by: without that, nothing can be demanded but safety.
  bool MajorityIsLeft() const { return MajorityIsLeftWithout({}); }

  SimTime now() const { return scheduler_.now(); }
  std::uint64_t events() const { return scheduler_.popped(); }
  const Plan& plan() const { return plan_; }
  // These take a machine's number, which is also what HealthyNodes() and Leader() return.
  SimNode& node(NodeId id) { return *nodes_[id.value - 1]; }
  const SimNode& node(NodeId id) const { return *nodes_[id.value - 1]; }
  const Nodes& nodes() const { return nodes_; }
  std::size_t node_count() const { return nodes_.size(); }
  Network& network() { return network_; }
  const Network& network() const { return network_; }
  RpcNetwork& calls() { return calls_; }
  Clients& clients() { return clients_; }
  const Clients& clients() const { return clients_; }
  const Users& users() const { return users_; }
  const Judge& judge() const { return judge_; }
  const ProbeCounts& probes() const { return probes_; }
  // The faults that struck somebody, in order.
  std::vector<FaultKind> faults_begun() const { return nemesis_.BegunKinds(); }
  // The nodes without a lasting fault.
  std::vector<NodeId> HealthyNodes(bool only_members) const;
  story::TraceRecorder& recorder() { return recorder_; }

  // The running node that leads, of several that think so the one of the latest term; 0 if none.
  NodeId Leader() const;

 private:
  // Runs until the world is Settled(), or no majority is left.
  void CatchUp();
  // When the last message, disk operation or request that a fault has delayed will have ended.
  SimTime EndOfDelayedWork() const;
  void SuspendLastingFaultsIfNeeded();
  bool MayKeepLastingFaults() const;
  void EndLastingFaults();
  // Runs the liveness phase until its load has ended, or the plan causes another fault.
  void CheckProgress();
  void Retarget(std::vector<NodeId> targets);
  bool MajorityIsLeftWithout(const std::set<NodeId>& excluded) const;
  bool HasLatestVersionIfPossible() const;

  void Dispatch(const Event& event);
  void CheckFilesAreKept() const;
  void CheckAtRest();
  void CheckServicesAtRest();
  void CheckRetention();
  void CheckQuietAtRest();
  void CheckHistory();
  bool IsMember(const SimNode& node) const;
  bool MayStop(const SimNode& node) const;
  bool MayMissRemoval(const SimNode& node) const;
  bool IsStranded(const SimNode& node) const;
  bool HasSettled(const SimNode& node, const raft::Node& leader) const;
  void ScheduleNextOperation();
  void ScheduleNextFault();
  void BeginOrArm(const Fault& fault);
  void BeginTriggeredFaults();

  const Plan& plan_;
  Trace& trace_;
  ProbeCounts probes_;
  Scheduler scheduler_;
  story::TraceRecorder recorder_;
  Judge judge_;
  FaultFreePeriod fault_free_;
  LivenessPhase liveness_;
  Network network_;
  RpcNetwork calls_;
  const MachineContext context_{scheduler_, network_, trace_, probes_, fault_free_, calls_};
  Triggers triggers_{probes_};
  std::optional<Checkers> checkers_;
  Nodes nodes_;
  UserWorld user_world_;
  Clients clients_;
  Users users_;
  Program program_{user_world_, trace_, [this](const Fault& fault) { BeginFault(fault); }};
  Identities identities_;
  Operator operators_;
  Nemesis nemesis_;
  const std::unique_ptr<NodeListener> refused_;  // reports refused connections
  const std::unique_ptr<Buggifier> buggifier_;

  std::uint64_t program_inputs_ = 0;
  std::size_t next_operation_ = 0;
  std::size_t operations_begun_ = 0;
  Duration operation_delay_;  // of the liveness phase's load, after the times of the plan
  Duration plan_delay_;       // the time that the application's setup action took
  std::size_t next_fault_ = 0;
  bool healed_ = false;
  Backups backups_;
  std::optional<std::uint64_t> events_max_;
  std::optional<Saturation> saturation_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_WORLD_H_
