#include "sim/world/cluster.h"

#include <algorithm>
#include <variant>

#include "absl/cleanup/cleanup.h"
#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/random.h"
#include "sim/base/violation.h"
#include "sim/disk/vfs.h"
#include "sim/history/linearizability.h"
#include "sim/history/linearizability_proof.h"
#include "sim/machine/machine.h"
#include "sim/machine/node_listener.h"
#include "sim/trace/describe.h"
#include "sim/workload/actions.h"
#include "sim/world/liveness.h"
#include "sim/world/world.h"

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
  kSaturation,
};

// Values are unique by their user's number, and must stay so when they are copied to another cluster.
constexpr std::uint64_t kUsersPerCluster = 1'000'000;

// Notifies nodes that a peer refuses connections, as lockstepd's transport does after the peer's process has exited.
// Settings::fast_failover selects the mode: 0 is off, 1 sends true reports, and 2 adds false ones about healthy peers.
// Listens to all nodes. All arguments must outlive it.
class RefusedConnections final : public NodeListener {
 public:
  RefusedConnections(const Settings& settings, const Nodes& nodes, const Network& network,
                     Scheduler& scheduler, Random random)
      : settings_(settings),
        nodes_(nodes),
        network_(network),
        scheduler_(scheduler),
        random_(random) {}

  // Called when a process exits. Schedules the reports to its peers.
  void Stops(const SimNode& node, bool /*power_cut*/) override {
    if (settings_.fast_failover == 0) {
      return;
    }
    for (const std::unique_ptr<SimNode>& other : nodes_) {
      if (other.get() != &node) {
        Connect(other.get(), &node, static_cast<int>(random_.Below(5)));
      }
    }
  }

  // Called after `node` has processed `message`. May schedule a false report about the sender.
  void MessageDone(const SimNode& node, const raft::Message& message) override {
    // If heartbeats are often half an interval late, false reports to several nodes could depose a healthy leader.
    const bool is_punctual = settings_.delay_spread_us * 4 <= settings_.heartbeat_interval_us &&
                             settings_.clock_drift_ppm <= 10'000;
    const bool has_faults = scheduler_.now() < SimTime{} + Microseconds(settings_.fault_phase_us);
    if (settings_.fast_failover != 2 || !has_faults ||
        (!is_punctual && node.number() != NodeId{1}) ||
        !std::holds_alternative<raft::AppendEntries>(message.body) || !random_.Chance(1, 4)) {
      return;
    }
    SimNode* const receiver = nodes_[node.number().value - 1].get();
    scheduler_.Call(WithinAHeartbeat(), [receiver, peer = message.from] {
      if (peer != receiver->id()) {  // a stray message may be the node's own
        receiver->Deliver(SimDriver::RefusedConnection{peer});
      }
    });
  }

 private:
  // `node` makes `attempts` connection attempts, each within a heartbeat interval, while `peer` is down.
  void Connect(SimNode* node, const SimNode* peer, int attempts) {
    if (attempts == 0) {
      return;
    }
    scheduler_.Call(WithinAHeartbeat(), [=, this] {
      if (peer->running()) {
        return;
      }
      if (peer->id() != NodeId() && !network_.IsCut(node->number(), peer->number())) {
        node->Deliver(SimDriver::RefusedConnection{peer->id()});
      }
      Connect(node, peer, attempts - 1);
    });
  }

  SimTime WithinAHeartbeat() {
    return scheduler_.now() + Microseconds(random_.Between(0, settings_.heartbeat_interval_us));
  }

  const Settings& settings_;
  const Nodes& nodes_;
  const Network& network_;
  Scheduler& scheduler_;
  Random random_;
};

// Decides when Buggify() points fire. Each point forces the product onto a rare but legal code path.
class SimBuggifier final : public Buggifier {
 public:
  // `points` has a bit for each point that is enabled.
  SimBuggifier(std::int64_t points, const Random& random, MachineContext world)
      : points_(points), random_(random), world_(world) {}

  bool Fires(BuggifyPoint point) override {
    const bool is_costly = point == BuggifyPoint::kStepDown || point == BuggifyPoint::kSlowLoad;
    const bool is_seldom_reached =
        point == BuggifyPoint::kShortestTimeout || point == BuggifyPoint::kUnloadData;
    if ((points_ >> static_cast<int>(point) & 1) == 0 ||
        !random_.Chance(1, is_costly           ? 32
                           : is_seldom_reached ? 2
                                               : 10)) {
      return false;
    }
    world_.probes.Count(Probe::kBuggified);
    world_.causes.Record(Cause::kFault, world_.scheduler.now());
    return true;
  }

 private:
  const std::int64_t points_;
  Random random_;
  MachineContext world_;
};

}  // namespace

Cluster::Cluster(World& world, std::uint16_t number, const Plan& plan)
    : world_(world),
      number_(number),
      plan_(plan),
      trace_(world.trace()),
      scheduler_(world.scheduler(), number, plan.settings.start_day),
      recorder_(trace_, scheduler_, ClusterOf(plan.settings),
                static_cast<std::size_t>(plan.settings.nodes), number),
      judge_(static_cast<std::size_t>(plan.settings.nodes), probes_),
      liveness_(static_cast<std::size_t>(plan.settings.nodes)),
      network_(NetworkSettingsOf(plan.settings), static_cast<std::size_t>(plan.settings.nodes),
               static_cast<std::size_t>(plan.settings.clients), Random(plan.seed).Child(kNetwork),
               scheduler_, probes_, causes_),
      calls_(scheduler_, network_, trace_, Random(plan.seed).Child(kCalls),
             Microseconds(2 * plan.settings.election_timeout_us)),
      user_world_{plan,
                  nodes_,
                  scheduler_,
                  calls_,
                  liveness_,
                  causes_,
                  judge_,
                  probes_,
                  recorder_,
                  *this,
                  kUsersPerCluster * (number - 1U)},
      clients_(user_world_, Random(plan.seed).Child(kClients)),
      users_(user_world_, trace_, Random(plan.seed).Child(kUsers)),
      identities_(plan.settings, judge_, nodes_),
      operators_(user_world_, causes_, Random(plan.seed).Child(kOperators)),
      nemesis_(Targets{plan, nodes_, network_, clients_, users_, program_, operators_, *this,
                       judge_, scheduler_, probes_},
               trace_, recorder_, causes_),
      refused_(std::make_unique<RefusedConnections>(plan.settings, nodes_, network_, scheduler_,
                                                    Random(plan.seed).Child(kRefusedConnections))),
      buggifier_(std::make_unique<SimBuggifier>(plan.settings.buggify,
                                                Random(plan.seed).Child(kBuggify), context_)) {
  judge_.Begin(InitialMembership(plan.settings));
  judge_.SetBounds(ReplicaConfigOf(plan.settings, NodeId{1}).bounds);
  judge_.Host(StateMachineOf(plan.settings));
  judge_.clocks().SetDrift(plan.settings.clock_drift_ppm);
  if (plan.settings.trust_clocks != 0) {
    judge_.clocks().Trust();
  }
  network_.TellTo(recorder_);
  recorder_.SetSources(judge_,
                       plan.settings.serves_program ? program_.counts() : clients_.counts());
  if (number == 1) {
    SeedSqlite(Random(plan.seed).Child(kSqlite).Next());
  }
  std::vector<NodeListener*> listeners = {&recorder_};
  if (!plan.settings.is_deployed) {
    listeners.push_back(&identities_);
  }
  const Random nodes = Random(plan.seed).Child(kNodes);
  for (std::uint64_t id = 1; id <= static_cast<std::uint64_t>(plan.settings.nodes); ++id) {
    nodes_.push_back(std::make_unique<SimNode>(NodeId{id}, plan.settings, plan.clocks[id - 1],
                                               nodes.Child(id), context_, listeners));
  }
  checkers_.emplace(CheckContext{plan.settings, plan, program_inputs_, judge_, causes_, liveness_,
                                 probes_, nodes_},
                    judge_);
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    if (!plan.settings.is_deployed) {
      node->AddListener(&operators_);
    }
    node->AddListener(&triggers_);
    node->AddListener(refused_.get());
    node->machine().ClockChanged();
  }
  for (std::size_t i = 0; i < plan.recording.ports.size(); ++i) {
    server::Settings& flags = nodes_[i]->machine().flags;
    flags.advertise_client = {"127.0.0.1", static_cast<std::uint16_t>(plan.recording.ports[i])};
    flags.etcd->client_urls = {"http://" + flags.advertise_client->ToString()};
  }
}

void Cluster::Start() {
  const Application* const application = plan_.settings.application;
  const bool has_setup = users_.application().has_value() && !application->setup_action.empty();
  // Faults at time zero begin before the nodes start, so that first starts can fail too.
  for (;
       !has_setup && next_fault_ < plan_.faults.size() && plan_.faults[next_fault_].at == SimTime{};
       ++next_fault_) {
    BeginOrArm(plan_.faults[next_fault_]);
  }
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    if (node->may_start()) {
      node->Start();
    }
  }
  nemesis_.ApplyPendingCrashes();
  if (has_setup) {
    users_.BeginPhase(application->setup_action);
    while (users_.is_in_phase() && now() < SimTime{} + kSetupWaitMax) {
      RunUntil(now() + Seconds(1));
    }
    users_.BeginPlan();
    operation_delay_ = plan_delay_ = now() - SimTime{};
  }
  ScheduleNextOperation();
  ScheduleNextFault();
}

SimTime Cluster::end_of_faults() const {
  return holds_ > 0 ? SimTime::Never()
                    : SimTime{} + plan_delay_ + Microseconds(plan_.settings.fault_phase_us);
}

void Cluster::Finish() {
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
  if (const Application* const application = plan_.settings.application;
      application != nullptr && !application->final_action.empty() && MajorityIsLeft()) {
    users_.BeginPhase(application->final_action);
    CatchUp();
  }
  for (const SimTime since = now(); MajorityIsLeft() && !(AddressesAreListed(*this, since) &&
                                                          backups_.AreCurrent(*this, since));) {
    RunUntil(now() + Milliseconds(100));
    // A backup can find corruption, and the operator then replaces that member.
    if (!operators_.idle()) {
      CatchUp();
    }
  }
  if (!MajorityIsLeft()) {
    // The cluster cannot recover, but the remaining nodes must still be safe.
    RunUntil(now() + Microseconds(20 * plan_.settings.election_timeout_us));
    clients_.GiveUp();
  } else {
    CheckAtRest();
  }
  CheckFilesAreKept();
  CheckClients();
  if (plan_.settings.saturated_rounds != 0 && MajorityIsLeft()) {
    saturation_.emplace(*this, scheduler_, Random(plan_.seed).Child(kSaturation)).Run();
    CheckServicesAtRest();
  }
}

void Cluster::CheckClients() {
  clients_.CheckRefusals();
  users_.CheckEnd();
  CheckHistory();
}

void Cluster::CheckHistory() {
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

void Cluster::Step() { world_.Step(); }

void Cluster::RunUntil(SimTime time) { world_.RunUntil(time); }

void Cluster::Handle(const Event& event) {
  {
    // Buggify points must not fire in drills, which run in fault events.
    const bool is_of_cluster =
        event.kind == EventKind::kDeliver || event.kind == EventKind::kCallback;
    current_buggifier = is_of_cluster && !healed_ ? buggifier_.get() : nullptr;
    const absl::Cleanup reset = [] { current_buggifier = nullptr; };
    Dispatch(event);
  }
  users_.Check();
  nemesis_.ApplyPendingCrashes();
  backups_.Poll(*this, *this);
  BeginTriggeredFaults();
}

void Cluster::Dispatch(const Event& event) {
  if (event.kind == EventKind::kFault || event.kind == EventKind::kClientOperation) {
    const SimTime due = event.kind == EventKind::kFault
                            ? plan_.faults[event.payload].at + plan_delay_
                            : plan_.operations[event.payload].at + operation_delay_;
    if (holds_ > 0) {
      return postponed_.push_back(event);
    }
    if (due > now()) {
      return scheduler_.At(due, event.kind, 0, 0, event.payload);
    }
  }
  switch (event.kind) {
    case EventKind::kDeliver:
    case EventKind::kLinkReady:
      return HandleNetworkEvent(event, network_, nodes_);
    case EventKind::kClientOperation:
      if (const PlannedOperation& operation = plan_.operations[event.payload]; is_open_) {
        RowOf(operation.action).is_single_request() ? clients_.Begin(operation)
                                                    : users_.Begin(operation);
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

void Cluster::ScheduleNextOperation() {
  if (next_operation_ == plan_.operations.size() || next_operation_ > operations_begun_) {
    return;
  }
  const SimTime at = plan_.operations[next_operation_].at;
  if (at < LivenessLoadBegins(plan_.settings) || liveness_.is_active()) {
    scheduler_.At(at + operation_delay_, EventKind::kClientOperation, 0, 0, next_operation_++);
  }
}

void Cluster::ScheduleNextFault() {
  if (next_fault_ < plan_.faults.size()) {
    scheduler_.At(plan_.faults[next_fault_].at + plan_delay_, EventKind::kFault, 0, 0, next_fault_);
    ++next_fault_;
  }
}

// ---- Faults

void Cluster::BeginOrArm(const Fault& fault) {
  if (fault.trigger.has_value()) {
    triggers_.Arm(fault);
  } else if (fault.request.has_value() || RowOf(fault.kind).needs_request) {
    program_.Arm(fault);
  } else {
    BeginFault(fault);
  }
}

void Cluster::BeginTriggeredFaults() {
  if (healed_) {
    return;
  }
  for (const Fault& fault : triggers_.TakeDue()) {
    BeginFault(fault);
    nemesis_.ApplyPendingCrashes();
  }
}

void Cluster::Heal() {
  healed_ = true;
  nemesis_.Heal();
  clients_.RetryForever();
  if (nemesis_.lasting().empty()) {
    return;
  }
  Retarget(HealthyNodes(/*only_members=*/false));
  // The operator needs both clusters to complete a switchover.
  if (HasFault(world_.plan(), FaultKind::kStartCluster) && !MayKeepLastingFaults()) {
    EndLastingFaults();
  }
}

// ---- Procedures

void Cluster::BeginStep(const Fault& step) { world_.procedures().Begin(*this, step); }

void Cluster::StartSuccessor(Successor successor, std::uint16_t to) {
  world_.procedures().StartSuccessor(*this, std::move(successor), to);
}

void Cluster::HoldPlan() { held_since_ = holds_++ == 0 ? now() : held_since_; }

void Cluster::ResumePlan() {
  if (--holds_ > 0) {
    return;
  }
  operation_delay_ = plan_delay_ = plan_delay_ + (now() - held_since_);
  for (const Event& event : std::exchange(postponed_, {})) {
    scheduler_.At(now(), event.kind, 0, 0, event.payload);
  }
}

void Cluster::EndFaults() {
  triggers_.Disarm();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    nemesis_.downtime(node->number()) = Microseconds(plan_.settings.election_timeout_us);
    node->DisarmCrashes();
    node->MakePerfect();
    node->clock().CatchUp(now());
    node->machine().ClockChanged();
  }
  nemesis_.EndAll();
}

void Cluster::ResetClients(bool is_open) {
  is_open_ = is_open;
  clients_.GiveUp();
  for (std::size_t client = 0; std::cmp_less(client, plan_.settings.clients); ++client) {
    users_.Restart(client);
  }
  if (!is_open) {
    users_.EndWatches();
  }
}

void Cluster::ShutDown() {
  healed_ = true;
  ResetClients(/*is_open=*/false);
  operators_.Stop();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    node->Kill();
  }
}

NodeId Cluster::Leader() const { return LeaderOf(nodes_); }

}  // namespace lockstep::sim
