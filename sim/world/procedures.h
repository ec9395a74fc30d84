// Performs the steps of a plan's procedures, and creates the clusters that they need (docs/simulator/procedures.md).

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "sim/world/cluster.h"

namespace lockstep::sim {

class Procedures {
 public:
  // Defined in sim/world/procedures. REQUIRES: cluster 1 exists, and the world outlives the result.
  static std::unique_ptr<Procedures> Create(World& world);
  virtual ~Procedures() = default;

  // `step` is a line of `cluster`.
  virtual void Begin(Cluster& cluster, const Fault& step) = 0;
  virtual void StartSuccessor(Cluster& old, Successor successor, std::uint16_t to) = 0;
  // Must be called after each event of `cluster`.
  virtual void Check(Cluster& cluster) = 0;

  // Ends the faults of cluster 2, and completes a switchover. Returns the clusters with the plan's settings that then
  // accept writes. REQUIRES: the faults of cluster 1 have ended.
  virtual std::vector<Cluster*> FinishStandby() = 0;
  virtual bool idle() const = 0;
  virtual void Stop() = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_H_
