#include "sim/world/world.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/disk/vfs.h"
#include "sim/history/linearizability.h"
#include "sim/history/linearizability_proof.h"
#include "sim/trace/describe.h"
#include "sim/workload/actions.h"
#include "sim/world/liveness.h"

namespace lockstep::sim {
namespace {

// The random streams used while a plan runs. They differ from those of sim/plan/generate/draft.h.
enum Stream : std::uint64_t {
  kNetwork = 1000,
  kNodes,
  kClients,
  kSqlite,
  kOperators,
  kCalls,
  kUsers,
  kRefusedConnections,
  kBuggify,
};

}  // namespace

World::World(const Plan& plan, Trace& trace)
    : plan_(plan),
      trace_(trace),
      recorder_(trace, scheduler_, ClusterOf(plan.settings),
                static_cast<std::size_t>(plan.settings.nodes)),
      judge_(static_cast<std::size_t>(plan.settings.nodes), probes_),
      liveness_(static_cast<std::size_t>(plan.settings.nodes)),
      network_(NetworkSettingsOf(plan.settings), static_cast<std::size_t>(plan.settings.nodes),
               static_cast<std::size_t>(plan.settings.clients), Random(plan.seed).Child(kNetwork),
               scheduler_, probes_, fault_free_),
      calls_(scheduler_, network_, trace_, Random(plan.seed).Child(kCalls),
             Microseconds(2 * plan.settings.election_timeout_us)),
      user_world_{plan, nodes_, scheduler_, calls_, liveness_, judge_, probes_, recorder_},
      clients_(user_world_, Random(plan.seed).Child(kClients)),
      users_(user_world_, trace_, Random(plan.seed).Child(kUsers)),
      identities_(plan.settings, judge_),
      operators_(plan.settings, nodes_, judge_, liveness_, identities_,
                 Random(plan.seed).Child(kOperators),
                 MachineContext{scheduler_, network_, trace_, probes_, fault_free_, calls_},
                 recorder_),
      nemesis_(Targets{plan, nodes_, network_, clients_, users_, operators_, judge_, scheduler_,
                       probes_},
               trace, recorder_, fault_free_),
      refused_(plan.settings, nodes_, network_, scheduler_,
               Random(plan.seed).Child(kRefusedConnections)),
      buggifier_(plan.settings.buggify, Random(plan.seed).Child(kBuggify),
                 MachineContext{scheduler_, network_, trace_, probes_, fault_free_, calls_}) {
  judge_.Begin(InitialMembership(plan.settings));
  judge_.SetBounds(ReplicaConfigOf(plan.settings, NodeId{1}).bounds);
  judge_.Host(StateMachineOf(plan.settings));
  judge_.clocks().SetDrift(plan.settings.clock_drift_ppm);
  if (plan.settings.trust_clocks != 0) {
    judge_.clocks().Trust();
  }
  network_.TellTo(recorder_);
  recorder_.SetSources(judge_, clients_.counts());
  SeedSqlite(Random(plan.seed).Child(kSqlite).Next());
  const Random nodes = Random(plan.seed).Child(kNodes);
  for (std::uint64_t id = 1; id <= static_cast<std::uint64_t>(plan.settings.nodes); ++id) {
    nodes_.push_back(std::make_unique<SimNode>(
        NodeId{id}, plan.settings, plan.clocks[id - 1], nodes.Child(id),
        MachineContext{scheduler_, network_, trace_, probes_, fault_free_, calls_},
        std::vector<NodeListener*>{&recorder_, &identities_}));
  }
  checkers_.emplace(CheckContext{plan.settings, plan.operations.size(), judge_, fault_free_,
                                 liveness_, probes_, nodes_},
                    judge_);
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    for (NodeListener* const listener : std::initializer_list<NodeListener*>{
             &node_probes_.emplace_back(probes_), &operators_, &triggers_, &refused_}) {
      node->AddListener(listener);
    }
    node->machine().ClockChanged();
  }
}

void World::Start() {
  // Faults at time zero begin before the nodes start, so that first starts can fail too.
  for (; next_fault_ < plan_.faults.size() && plan_.faults[next_fault_].at == SimTime{};
       ++next_fault_) {
    BeginOrArm(plan_.faults[next_fault_]);
  }
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    if (node->may_start()) {
      node->Start();
    }
  }
  nemesis_.ApplyPendingCrashes();
  ScheduleNextOperation();
  ScheduleNextFault();
}

void World::Run(std::optional<std::uint64_t> events_max) {
  events_max_ = events_max;
  RunUntil(SimTime{} + Microseconds(plan_.settings.fault_phase_us));
  Heal();
  SuspendLastingFaultsIfNeeded();
  CatchUp();
  while (MajorityIsLeft() && operations_begun_ < plan_.operations.size()) {
    CheckProgress();
    CatchUp();
  }
  if (!nemesis_.lasting().empty()) {
    EndLastingFaults();
    CatchUp();
  }
  for (const SimTime since = now(); MajorityIsLeft() && !(AddressesAreListed(*this, since) &&
                                                          backups_.AreCurrent(*this, since));) {
    RunUntil(now() + Milliseconds(100));
  }
  if (!MajorityIsLeft()) {
    // The cluster cannot recover, but the remaining nodes must still be safe.
    RunUntil(now() + Microseconds(20 * plan_.settings.election_timeout_us));
    clients_.GiveUp();
  } else {
    CheckAtRest();
  }
  CheckFilesAreKept();
  clients_.CheckRefusals();
  users_.CheckEnd();
  CheckHistory();
}

void World::CheckHistory() {
  // The log order is almost always a valid linearization, and leaves little to search.
  if (const auto quick = history::CheckLinearizability(
          clients_.ResolvedHistory(Clients::Writes::kAtCommit), {.explain = false});
      quick.ok() && quick->verdict == history::Verdict::kLinearizable) {
    return;
  }
  const history::History resolved = clients_.ResolvedHistory(Clients::Writes::kAsCalled);
  const absl::StatusOr<history::CheckReport> report = history::CheckLinearizability(resolved);
  if (!report.ok()) {
    throw Violation("linearizability", report.status().ToString());
  }
  if (report->verdict == history::Verdict::kIllegal) {
    std::vector<Evidence> evidence;
    for (const std::size_t operation : history::ProofOf(resolved, report->violations.front())) {
      evidence.push_back({.kind = Evidence::Kind::kOperation, .operation = operation});
    }
    throw Violation("linearizability", report->violations.front().text, evidence);
  }
  if (report->verdict == history::Verdict::kGaveUp) {
    probes_.Count(Probe::kHistoryTooHardToCheck);
  }
}

void World::Step() {
  if (events_max_.has_value() && events() >= *events_max_) {
    throw OutOfEvents{};
  }
  const Event event = scheduler_.Pop();
  trace_.Add(static_cast<std::uint64_t>(event.time.ns));
  trace_.Add(static_cast<std::uint64_t>(event.kind) << 32 | event.target);
  {
    // Buggify points must not fire in drills, which run in fault events.
    const bool is_of_cluster =
        event.kind == EventKind::kDeliver || event.kind == EventKind::kCallback;
    current_buggifier = is_of_cluster && !healed_ ? &buggifier_ : nullptr;
    const absl::Cleanup reset = [] { current_buggifier = nullptr; };
    Dispatch(event);
  }
  users_.Check();
  nemesis_.ApplyPendingCrashes();
  backups_.Poll(*this, probes_);
  BeginTriggeredFaults();
}

void World::RunUntil(SimTime time) {
  while (!scheduler_.empty() && scheduler_.next_time() <= time) {
    Step();
  }
  scheduler_.IdleUntil(time);
}

void World::Dispatch(const Event& event) {
  switch (event.kind) {
    case EventKind::kDeliver: {
      const std::optional<raft::Message> message = network_.Take(event);
      if (message.has_value()) {
        node(NodeId{event.target}).Receive(*message);
      }
      return;
    }
    case EventKind::kClientOperation:
      if (const PlannedOperation& operation = plan_.operations[event.payload];
          !RowOf(operation.action).is_single_request()) {
        users_.Begin(operation);
      } else {
        clients_.Begin(operation);
      }
      ++operations_begun_;
      ScheduleNextOperation();
      return;
    case EventKind::kFault:
      if (!healed_) {
        BeginOrArm(plan_.faults[event.payload]);
      }
      ScheduleNextFault();
      return;
    case EventKind::kLinkReady:
      if (const std::optional<Network::Loss> loss = network_.NoticedLoss(event); loss.has_value()) {
        node(loss->from).Deliver(SimDriver::LostMessages{loss->to});
      }
      return;
    case EventKind::kCallback:
      scheduler_.RunCallback(event);
      return;
    case EventKind::kFaultEnd:
    case EventKind::kFaultTurn:
    case EventKind::kRestart:
      nemesis_.Handle(event);
      return;
  }
}

void World::ScheduleNextOperation() {
  if (next_operation_ == plan_.operations.size() || next_operation_ > operations_begun_) {
    return;
  }
  const SimTime at = plan_.operations[next_operation_].at;
  if (at < LivenessLoadBegins(plan_.settings) || liveness_.is_active()) {
    scheduler_.At(at + operation_delay_, EventKind::kClientOperation, 0, 0, next_operation_++);
  }
}

void World::ScheduleNextFault() {
  if (next_fault_ < plan_.faults.size()) {
    scheduler_.At(plan_.faults[next_fault_].at, EventKind::kFault, 0, 0, next_fault_);
    ++next_fault_;
  }
}

// ---- Faults

void World::BeginOrArm(const Fault& fault) {
  if (fault.trigger.has_value()) {
    triggers_.Arm(fault);
  } else {
    BeginFault(fault);
  }
}

void World::BeginTriggeredFaults() {
  if (healed_) {
    return;
  }
  for (const Fault& fault : triggers_.TakeDue()) {
    BeginFault(fault);
    nemesis_.ApplyPendingCrashes();
  }
}

void World::Heal() {
  healed_ = true;
  nemesis_.Heal();
  clients_.RetryForever();
  if (!nemesis_.lasting().empty()) {
    Retarget(HealthyNodes(/*only_members=*/false));
  }
}

NodeId World::Leader() const { return LeaderOf(nodes_); }

}  // namespace lockstep::sim
