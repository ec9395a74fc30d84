#include "sim/faults/nemesis.h"

#include <algorithm>
#include <optional>
#include <string>

#include "core/raft/node.h"
#include "sim/program/program.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {

namespace {

story::Event EventOf(story::Kind kind, const ActiveFault& active, std::string text) {
  const Fault& fault = active.fault;
  const FaultRow& row = RowOf(fault.kind);
  return {.kind = kind,
          .what = row.name,
          .node = active.id,
          .peer = row.peer ? NodeId{fault.peer} : NodeId(),
          .client = row.client ? std::optional<std::uint64_t>(fault.client) : std::nullopt,
          .number = active.number,
          .group = row.group ? fault.group : 0,
          .text = std::move(text)};
}

}  // namespace

NodeId LeaderOf(const Nodes& nodes) {
  NodeId leader;
  Term term;
  for (const std::unique_ptr<SimNode>& node : nodes) {
    if (node->running() && !node->has_foreign_identity() &&
        node->replica().node().role() == Role::kLeader &&
        node->replica().node().current_term() > term) {
      leader = node->number();
      term = node->replica().node().current_term();
    }
  }
  return leader;
}

Nemesis::Nemesis(const Targets& targets, Trace& trace, story::TraceRecorder& recorder,
                 Causes& causes)
    : targets_(targets),
      trace_(trace),
      recorder_(recorder),
      causes_(causes),
      downtime_(static_cast<std::size_t>(targets.plan.settings.nodes),
                Microseconds(targets.plan.settings.election_timeout_us)) {}

// ---- Faults

void ActiveFault::Crash(void (SimNode::*how)()) const {
  nemesis.CrashIfRunning(node(), fault.lasts, how);
}

void ActiveFault::SetDowntime(Duration downtime) const { nemesis.downtime(id) = downtime; }

void ActiveFault::TickAfter(Duration delay) const {
  targets.scheduler.After(delay, EventKind::kFaultTurn, 0, 0, number);
}

std::vector<FaultKind> Nemesis::BegunKinds() const {
  std::vector<FaultKind> kinds;
  for (const ActiveFault& active : faults_) {
    if (active.has_target()) {
      kinds.push_back(active.fault.kind);
    }
  }
  return kinds;
}

bool Nemesis::HasCorrupted(NodeId machine) const {
  return std::ranges::any_of(faults_, [machine](const ActiveFault& active) {
    const FaultRow& row = RowOf(active.fault.kind);
    return active.id == machine && (row.corrupts_files || row.is_beyond_model);
  });
}

std::size_t Nemesis::Begin(const Fault& fault) {
  const std::size_t number = faults_.size();
  ActiveFault& active = faults_.emplace_back(
      ActiveFault{.nemesis = *this, .targets = targets_, .fault = fault, .number = number});
  const FaultRow& row = RowOf(fault.kind);
  if (row.node) {
    active.id = fault.node == kCurrentLeader  ? LeaderOf(targets_.nodes)
                : fault.node == kCalledMember ? targets_.program.member_of_request()
                                              : NodeId{fault.node};
    if (active.id == NodeId()) {
      active.ended = true;  // there is no leader
      return number;
    }
  }
  if (recorder_.on()) {
    const bool drawn = row.node && fault.node != active.id.value;
    recorder_.Record(EventOf(story::Kind::kFault, active,
                             Describe(fault) + (drawn ? ", which is " + NodeName(active.id) : "")));
  }
  if (targets_.plan.settings.serves_program) {
    targets_.program.FaultBegins(fault, DescribeForUser(fault));
  }
  trace_.Add(static_cast<std::uint64_t>(fault.kind) << 8 | active.id.value);
  causes_.Begin(Cause::kFault);
  row.begin(active);
  if (row.lasts) {
    targets_.scheduler.After(fault.lasts, EventKind::kFaultEnd, 0, 0, number);
  } else {
    causes_.End(Cause::kFault, active.now());
  }
  return number;
}

void Nemesis::End(std::size_t number) {
  ActiveFault& active = faults_[number];
  if (active.ended) {
    return;
  }
  active.ended = true;
  const FaultRow& row = RowOf(active.fault.kind);
  if (row.lasts) {
    causes_.End(Cause::kFault, active.now());
  }
  if (row.end != nullptr) {
    row.end(active);
    if (recorder_.on()) {
      recorder_.Record(EventOf(story::Kind::kFaultEnd, active, "ends: " + Describe(active.fault)));
    }
  }
}

void Nemesis::EndAll() {
  for (std::size_t i = 0; i < faults_.size(); ++i) {
    End(i);
  }
  StartAll();
}

void Nemesis::EndEndless() {
  for (const ActiveFault& active : faults_) {
    if (!IsLasting(active) || active.fault.kind == FaultKind::kWithholdKeepAlives) {
      continue;
    }
    End(active.number);
    for (const std::unique_ptr<SimNode>& node : targets_.nodes) {
      const bool keeps_down = RowOf(active.fault.kind).end == nullptr &&
                              (active.id == NodeId() || active.id == node->number());
      if (keeps_down && node->may_start()) {
        node->Start();
      } else if (keeps_down) {
        downtime(node->number()) = {};  // it may still be stopping
      }
    }
  }
}

void Nemesis::Handle(const Event& event) {
  if (event.kind == EventKind::kFaultEnd) {
    End(event.payload);
  } else if (event.kind == EventKind::kFaultTurn) {
    if (ActiveFault& active = faults_[event.payload]; !active.ended) {
      RowOf(active.fault.kind).tick(active);
    }
  } else {
    Restart(event);
  }
}

void Nemesis::Heal() {
  healed_ = true;
  targets_.operators.Heal();
  recorder_.Healed();
  for (std::size_t i = 0; i < faults_.size(); ++i) {
    if (!IsLasting(faults_[i])) {
      End(i);
    }
  }
  targets_.network.MakePerfect();
  ApplyPendingCrashes();  // work delayed by a pause may have hit an armed power cut
  for (const std::unique_ptr<SimNode>& node : targets_.nodes) {
    node->DisarmCrashes();
    node->MakePerfect();
    node->clock().CatchUp(targets_.scheduler.now());
    node->machine().ClockChanged();
    if (node->running() && node->has_altered_data()) {
      // Without new entries no digests are compared, and followers would reject its snapshots forever.
      Crash(*node, {});
    }
  }
  for (ActiveFault& active : faults_) {
    if (!IsLasting(active)) {
      continue;
    }
    lasting_.Add(active.fault, active.id, targets_.nodes.size());
    // The stall has just been reset, and a node that was down at its crash has restarted since.
    if (active.fault.kind == FaultKind::kDiskStall || active.fault.kind == FaultKind::kCrash) {
      RowOf(active.fault.kind).begin(active);
    }
  }
  StartAll();
}

void Nemesis::EndLastingFaults() {
  lasting_ = {};
  for (ActiveFault& active : faults_) {
    if (!IsLasting(active)) {
      continue;
    }
    End(active.number);
    if (active.fault.kind == FaultKind::kDiskStall) {
      active.node().MakePerfect();
      CrashIfRunning(active.node(), {});  // its in-flight writes never complete
    }
  }
  ApplyPendingCrashes();
  StartAll();
}

void Nemesis::RepeatLastingFaults() {
  for (std::size_t i = 0, count = faults_.size(); i < count; ++i) {
    if (faults_[i].fault.lasts != kForever) {
      continue;
    }
    if (const ActiveFault& again = faults_[Begin(faults_[i].fault)]; IsLasting(again)) {
      lasting_.Add(again.fault, again.id, targets_.nodes.size());
    }
  }
}

bool Nemesis::IsKeptDown(NodeId id) const {
  return healed_ && std::ranges::any_of(faults_, [id](const ActiveFault& active) {
           return IsLasting(active) && active.fault.kind == FaultKind::kCrash && active.id == id;
         });
}

void Nemesis::StartAll() {
  for (const std::unique_ptr<SimNode>& node : targets_.nodes) {
    if (node->may_start() && !IsKeptDown(node->number())) {
      node->Start();
    }
  }
  ApplyPendingCrashes();  // the files of a node that has just started may be corrupt
}

// ---- Processes

void Nemesis::ApplyPendingCrashes() {
  for (const std::unique_ptr<SimNode>& node : targets_.nodes) {
    if (node->crash_is_due()) {
      Crash(*node, downtime(node->number()));
    } else if (NeedsUpgrade(*node)) {
      Upgrade(*node);
    }
    if (node->restart_count() != 0 && upgrades_.erase(node->number()) != 0) {
      causes_.End(Cause::kFault, targets_.scheduler.now());
    }
  }
}

bool Nemesis::NeedsUpgrade(const SimNode& node) const {
  return targets_.plan.settings.upgrade != 0 && node.running() && node.RunsPreviousRelease() &&
         std::ranges::any_of(targets_.nodes, [&node](const auto& each) {
           return each->running() && each->replica().node().IsOutdated(node.id());
         });
}

// An upgrade takes three election timeouts, during which the cluster runs without the node.
void Nemesis::Upgrade(SimNode& node) {
  const SimTime later =
      targets_.scheduler.now() + Microseconds(3 * targets_.plan.settings.election_timeout_us);
  const auto [due, is_new] = upgrades_.emplace(node.number(), later);
  if (is_new) {
    causes_.Begin(Cause::kFault);
  }
  if (healed_ || targets_.scheduler.now() >= due->second) {
    Crash(node, {});
  }
}

void Nemesis::Crash(SimNode& node, Duration downtime, void (SimNode::*how)()) {
  // A supervisor backs off before it restarts a process that has exited.
  const Duration pause = Microseconds(targets_.plan.settings.election_timeout_us / 10 + 1);
  const Duration down = node.exits_voluntarily() ? std::max(downtime, pause) : downtime;
  (node.*how)();
  targets_.probes.Count(down < Microseconds(targets_.plan.settings.election_timeout_us)
                            ? Probe::kRestartWithinElectionTimeout
                            : Probe::kRestartAfterElectionTimeout);
  if (std::ranges::none_of(targets_.nodes, [](const auto& each) { return each->running(); })) {
    targets_.probes.Count(Probe::kWholeClusterDown);
  }
  targets_.scheduler.After(healed_ ? pause : down, EventKind::kRestart,
                           static_cast<std::uint16_t>(node.number().value), node.restart_count());
}

void Nemesis::CrashIfRunning(SimNode& node, Duration downtime, void (SimNode::*how)()) {
  if (node.has_process()) {
    Crash(node, downtime, how);
  }
}

void Nemesis::Restart(const Event& event) {
  SimNode& target = *targets_.nodes[std::size_t{event.target} - 1];
  if (target.may_start() && target.restart_count() == event.life && !IsKeptDown(target.number())) {
    target.Start();
  }
}

// ---- Triggers

void Triggers::BeforeInput(const SimNode& node, Instant) { active_ = node.number(); }

void Triggers::Stops(const SimNode& node, bool) { active_ = node.number(); }

std::vector<Fault> Triggers::TakeDue() {
  const NodeId active = std::exchange(active_, NodeId());
  std::vector<Fault> due;
  for (auto each = armed_.begin(); each != armed_.end();) {
    if (probes_.Of(*each->fault.trigger) == each->count) {
      ++each;
      continue;
    }
    Fault& fault = due.emplace_back(each->fault);
    if (fault.targets_trigger_node && active != NodeId()) {
      fault.node = active.value;
    }
    probes_.Count(Probe::kFaultTriggered);
    each = armed_.erase(each);
  }
  return due;
}

}  // namespace lockstep::sim
