#include "sim/world/world.h"

#include <algorithm>
#include <utility>

namespace lockstep::sim {

World::World(const Plan& plan, Trace& trace) : plan_(plan), trace_(trace) {
  // The recording of an external program grows during the run, so its plan is not copied.
  const bool is_whole =
      std::ranges::all_of(plan.faults, [](const Fault& each) { return each.cluster == 1; }) &&
      std::ranges::all_of(plan.operations,
                          [](const PlannedOperation& each) { return each.cluster == 1; });
  const Plan& own =
      is_whole ? plan : plans_.emplace_back(PlanOfCluster(plan, 1, plan.settings, SimTime()));
  current_ = (clusters_[1] = std::make_unique<Cluster>(*this, 1, own)).get();
  procedures_ = Procedures::Create(*this);
}

// A process that is unwound still cancels its calls to the other clusters.
World::~World() {
  procedures_->Stop();
  for (const auto& [number, each] : clusters_) {
    for (const std::unique_ptr<SimNode>& node : each->nodes()) {
      if (node->machine().remote_transport != nullptr) {
        node->disk().KillProcess();
        node->EndProcess();
      }
    }
  }
}

Cluster* World::AddCluster(std::uint16_t number, const Settings& settings) {
  if (number == 0) {
    number = std::max(kNamedClustersMax, clusters_.rbegin()->first) + 1;
  } else if (clusters_.contains(number)) {
    return nullptr;
  }
  const Plan& own = plans_.emplace_back(PlanOfCluster(plan_, number, settings, now()));
  return (clusters_[number] = std::make_unique<Cluster>(*this, number, own)).get();
}

void World::Run(std::optional<std::uint64_t> events_max) {
  events_max_ = events_max;
  if (plan_.settings.serves_program) {
    for (const ProgramInput& input : plan_.recording.inputs) {
      cluster().Handle(input);
    }
    return;
  }
  RunUntil(cluster().end_of_faults());
  cluster().Heal();
  // After a switchover, the other cluster goes through the remaining phases.
  for (Cluster* const each : procedures_->FinishStandby()) {
    current_ = each;
    each->Finish();
  }
  while (!procedures_->idle()) {
    Step();
  }
}

void World::Step() {
  if (events_max_.has_value() && scheduler_.popped() >= *events_max_) {
    throw OutOfEvents{};
  }
  const Event event = scheduler_.Pop();
  trace_.Add(static_cast<std::uint64_t>(event.time.ns));
  trace_.Add(static_cast<std::uint64_t>(event.kind) << 32 | event.target);
  Cluster* const outer = current_;
  current_ = event.cluster == outer->number() ? outer : &cluster(event.cluster);
  current_->Handle(event);
  procedures_->Check(*current_);
  current_ = outer;
}

void World::RunUntil(SimTime time) {
  while (!scheduler_.empty() && scheduler_.next_time() <= time) {
    Step();
  }
  scheduler_.IdleUntil(time);
}

}  // namespace lockstep::sim
