// A world whose only cluster a test deploys, as a procedure would.

#ifndef LOCKSTEP_TESTS_SIM_WORLD_DEPLOYED_CLUSTER_H_
#define LOCKSTEP_TESTS_SIM_WORLD_DEPLOYED_CLUSTER_H_

#include <cstddef>
#include <functional>
#include <variant>
#include <vector>

#include "sim/world/procedures/administrator.h"
#include "sim/world/world.h"

namespace lockstep::sim {

struct DeployedWorld {
  explicit DeployedWorld(const Settings& settings)
      : plan{.seed = 1,
             .settings = settings,
             .clocks = std::vector<ClockError>(static_cast<std::size_t>(settings.nodes))} {}

  const Plan plan;
  Trace trace;
  World world{plan, trace};
};

class DeployedCluster : private DeployedWorld, public Administrator {
 public:
  explicit DeployedCluster(const Settings& settings)
      : DeployedWorld(settings), Administrator(world.cluster()) {}

  // Runs the world until `task` has returned. Only a task may use the methods of Administrator that wait.
  void InTask(const std::function<void()>& task) {
    bool is_done = false;
    StartTask([&] {
      task();
      is_done = true;
    });
    while (!is_done) {
      world.Step();
    }
  }
  void Idle(Duration time) { world.RunUntil(world.now() + time); }

  void AwaitService(const SimNode& node) {
    InTask([&] {
      if (!Await(Seconds(10), [&] {
            return node.running() &&
                   std::holds_alternative<ReadResult>(Execute(node, Read{.keys = {"k"}}));
          })) {
        Fail("drill-setup", "the node does not serve: ", node.stop_reason());
      }
    });
  }
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_TESTS_SIM_WORLD_DEPLOYED_CLUSTER_H_
