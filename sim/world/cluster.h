// One cluster of a world, with its own machines, network, models, checkers, clients and lines of the plan. It has a phase
// with faults, in which safety is checked, then one in which a healthy quorum must serve every request in time
// (docs/simulator/model.md).

#ifndef LOCKSTEP_SIM_WORLD_CLUSTER_H_
#define LOCKSTEP_SIM_WORLD_CLUSTER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/buggify.h"
#include "core/types.h"
#include "sim/base/causes.h"
#include "sim/base/phases.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/check/checker.h"
#include "sim/check/judge/judge.h"
#include "sim/check/membership/identities.h"
#include "sim/drills/drills.h"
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
#include "sim/world/fault_notices.h"
#include "sim/world/saturation.h"

namespace lockstep::sim {

class World;

class Cluster : private ProcedureRunner {
 public:
  // `plan` has only this cluster's lines. REQUIRES: it is valid; it and `world` outlive this.
  Cluster(World& world, std::uint16_t number, const Plan& plan);

  // Starts the nodes unless they are deployed, and runs the application's setup action. To be called first, and once.
  void Start();
  // When the phase with faults ends; never while the plan is held.
  SimTime end_of_faults() const;
  // Runs the phases after Heal(), and checks everything.
  void Finish();

  // Handles an event that this cluster's scheduler has added.
  void Handle(const Event& event);
  // Runs until the time of an external program's input, and handles it.
  void Handle(const ProgramInput& input);
  Program& program() { return program_; }
  // Returns the faults that have begun, and that the program has not yet felt in full.
  std::vector<FaultNotice> PendingFaults() const;
  // Empty until the program has exited.
  const FaultNotices& notices() const { return notices_; }

  // ---- For procedures

  // While the plan is held, no line of it begins, and all are postponed. Calls nest.
  void HoldPlan();
  void ResumePlan();
  // Ends the faults that have begun. Unlike after Heal(), more may follow.
  void EndFaults();
  // When the last message, disk operation or request that a fault has delayed will have ended.
  SimTime EndOfDelayedWork() const;
  // Ends the operations and scripts in flight. Unless `is_open`, clients skip those that follow.
  void ResetClients(bool is_open);
  void SetOpen(bool is_open) { is_open_ = is_open; }
  bool is_open() const { return is_open_; }
  // Checks the history of the clients, and their refused writes. REQUIRES: no operation is in flight.
  void CheckClients();
  // Sets the machines that clients call.
  void Retarget(std::vector<NodeId> targets);
  // Runs until the cluster is Settled(), or no majority is left.
  void CatchUp();
  // Stops all machines and clients permanently.
  void ShutDown();

  // ---- For scripted tests

  // These run the whole world.
  void Step();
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
  std::uint16_t number() const { return number_; }
  Scheduler& scheduler() { return scheduler_; }
  Causes& causes() { return causes_; }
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
  Judge& judge() { return judge_; }
  const Judge& judge() const { return judge_; }
  ProbeCounts& probes() { return probes_; }
  const ProbeCounts& probes() const { return probes_; }
  // The faults that struck somebody, in order.
  std::vector<FaultKind> faults_begun() const { return nemesis_.BegunKinds(); }
  // The nodes without a lasting fault.
  std::vector<NodeId> HealthyNodes(bool only_members) const;
  story::TraceRecorder& recorder() { return recorder_; }

  // The running node that leads, of several that think so the one of the latest term; 0 if none.
  NodeId Leader() const;

 private:
  void BeginStep(const Fault& step) override;
  void StartSuccessor(Successor successor, std::uint16_t to) override;

  void SuspendLastingFaultsIfNeeded();
  bool MayKeepLastingFaults() const;
  void EndLastingFaults();
  // Runs the liveness phase until its load has ended, or the plan causes another fault.
  void CheckProgress();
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
  // Whether that holds for a member, or for another machine that runs.
  bool MayAnyStop() const;
  bool MayMissRemoval(const SimNode& node) const;
  bool IsStranded(const SimNode& node) const;
  bool HasSettled(const SimNode& node, const raft::Node& leader) const;
  void ScheduleNextOperation();
  void ScheduleNextFault();
  void BeginOrArm(const Fault& fault);
  void BeginTriggeredFaults();
  std::vector<FaultNotice> UnusedFaults() const;

  World& world_;
  const std::uint16_t number_;
  const Plan& plan_;
  Trace& trace_;
  ProbeCounts probes_;
  Scheduler scheduler_;
  story::TraceRecorder recorder_;
  Judge judge_;
  Causes causes_;
  LivenessPhase liveness_;
  Network network_;
  RpcNetwork calls_;
  const MachineContext context_{scheduler_, network_, trace_, probes_, causes_, calls_};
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
  std::vector<Fault> injected_;     // by the program
  bool has_called_settle_ = false;  // since the last of those
  FaultNotices notices_;
  std::size_t next_operation_ = 0;
  std::size_t operations_begun_ = 0;
  Duration operation_delay_;  // of the liveness phase's load, after the times of the plan
  Duration plan_delay_;       // the time that the application's setup action and holds took
  std::size_t next_fault_ = 0;
  bool healed_ = false;
  Backups backups_;
  bool is_open_ = true;
  int holds_ = 0;
  SimTime held_since_;
  std::vector<Event> postponed_;  // lines that became due while the plan was held
  std::optional<Saturation> saturation_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_CLUSTER_H_
