// The saturated phase: clients ask for more than the machines can do (docs/simulator/saturation.md).

#ifndef LOCKSTEP_SIM_WORLD_SATURATION_H_
#define LOCKSTEP_SIM_WORLD_SATURATION_H_

#include <cstdint>
#include <set>
#include <vector>

#include "sim/load/load.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"

namespace lockstep::sim {

class World;

class Saturation final : private NodeListener {
 public:
  // REQUIRES: the world is at rest, and has a leader. This must live as long as its nodes run.
  Saturation(World& world, Scheduler& scheduler, const Random& random);

  // Throws as World::Run() does.
  void Run();

 private:
  struct Usage {
    std::uint64_t heap_bytes = 0;
    std::uint64_t disk_bytes = 0;
    std::uint64_t open_files = 0;
  };

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override;

  void RunFor(Duration time);
  void AwaitClients();
  void RunRounds();
  void CheckShares() const;
  void CheckLevelsOff(const SimNode& node, const std::vector<Usage>& rounds) const;
  void CheckLeaks(const SimNode& node) const;
  void CheckCatchUp();
  void CheckDeletedFiles() const;
  // The time of one put on the slowest of link, disk and CPU.
  Duration TimePerPut() const;

  World& world_;
  const Settings& settings_;
  const Duration election_timeout_;
  const std::vector<NodeId> members_;
  Load load_;
  std::set<Index> snapshots_;  // that were sent
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_SATURATION_H_
