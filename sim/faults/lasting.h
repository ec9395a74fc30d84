// Faults that last through the liveness phase (`for=forever`), and the nodes that they affect.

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
  // `node` is the one that the fault has struck, if it strikes one. REQUIRES: MayLast(fault.kind).
  void Add(const Fault& fault, NodeId node, std::size_t node_count);
  bool empty() const { return unhealthy.empty() && slowest_disk == Duration(); }

  std::set<NodeId> unhealthy;  // have a fault, or a link with one: clients do not call them
  std::set<NodeId> outside;    // of those, the ones without which the others must be a quorum
  std::set<NodeId> failed;     // of those, the ones that cannot lead
  Duration slowest_disk;       // what `slow-disk` adds to a write
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_LASTING_H_
