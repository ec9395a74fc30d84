// The world of a run: one virtual time, the clusters that the plan creates, and the operator's procedures between them
// (docs/simulator/model.md).

#ifndef LOCKSTEP_SIM_WORLD_WORLD_H_
#define LOCKSTEP_SIM_WORLD_WORLD_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>

#include "sim/base/scheduler.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "sim/world/cluster.h"
#include "sim/world/procedures.h"

namespace lockstep::sim {

// What a run throws that is cut off: it says nothing about the plan.
struct OutOfEvents {};

// One at a time in a process: see SeedSqlite().
class World {
 public:
  // REQUIRES: Validate(plan) is empty; plan and trace outlive the world.
  World(const Plan& plan, Trace& trace);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // Starts cluster 1. To be called first, and once.
  void Start() { cluster().Start(); }
  // Runs the plan to its end and checks everything. Throws Violation or AssertionFailure as soon as
  // something is wrong, and OutOfEvents after `events_max` events.
  void Run(std::optional<std::uint64_t> events_max = std::nullopt);

  // Handles the next event. REQUIRES: there is one, which is always so while a node runs.
  void Step();
  // Handles everything due until `time` has come.
  void RunUntil(SimTime time);

  // Creates a cluster, which gets the plan's lines for `number` from now on. For 0, it gets an unused number and no line.
  // Returns null if the cluster exists already. The caller starts it.
  Cluster* AddCluster(std::uint16_t number, const Settings& settings);
  // REQUIRES: the cluster exists.
  Cluster& cluster(std::uint16_t number = 1) const { return *clusters_.at(number); }
  const std::map<std::uint16_t, std::unique_ptr<Cluster>>& clusters() const { return clusters_; }
  // The cluster whose event or phase is in progress, or was when an exception ended the run.
  Cluster& current() const { return *current_; }

  SimTime now() const { return scheduler_.now(); }
  SimTime next_event_time() const {
    return scheduler_.empty() ? SimTime::Never() : scheduler_.next_time();
  }
  const Plan& plan() const { return plan_; }
  const Scheduler& scheduler() const { return scheduler_; }
  Trace& trace() const { return trace_; }
  Procedures& procedures() { return *procedures_; }

 private:
  const Plan& plan_;
  Trace& trace_;
  Scheduler scheduler_;
  std::deque<Plan> plans_;  // of the clusters
  std::map<std::uint16_t, std::unique_ptr<Cluster>> clusters_;
  Cluster* current_ = nullptr;
  std::optional<std::uint64_t> events_max_;
  std::unique_ptr<Procedures> procedures_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_WORLD_H_
