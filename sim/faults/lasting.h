// The nodes affected by faults that last through the liveness phase (`for=forever`).

#ifndef LOCKSTEP_SIM_FAULTS_LASTING_H_
#define LOCKSTEP_SIM_FAULTS_LASTING_H_

#include <cstddef>
#include <set>

#include "core/types.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

// Whether a fault of this kind may have Fault::lasts == kForever.
bool MayLast(FaultKind kind);

struct LastingFaults {
  // `node` is the fault's target, if it has one. REQUIRES: MayLast(fault.kind).
  void Add(const Fault& fault, NodeId node, std::size_t node_count);
  bool empty() const { return unhealthy.empty() && slowest_disk == Duration(); }

  std::set<NodeId> unhealthy;  // faulty, or on a faulty link; clients avoid these nodes
  std::set<NodeId> outside;    // subset of `unhealthy` that does not count toward a quorum
  std::set<NodeId> failed;     // subset of `outside` that cannot lead
  Duration slowest_disk;       // largest delay that `slow-disk` adds to a write
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_LASTING_H_
