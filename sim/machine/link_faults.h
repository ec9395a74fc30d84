// The effect of a plan's network faults on the links of a cluster: that of the run, or that of a drill.

#ifndef LOCKSTEP_SIM_MACHINE_LINK_FAULTS_H_
#define LOCKSTEP_SIM_MACHINE_LINK_FAULTS_H_

#include "core/types.h"
#include "sim/machine/network.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

// Whether SetLinkFault() handles this kind.
bool IsLinkFault(FaultKind kind);

// Begins or ends `fault`, whose target is machine `node`. Faults nest. For `flap-link` this is one outage.
// REQUIRES: IsLinkFault(fault.kind).
void SetLinkFault(Network& network, const Fault& fault, NodeId node, bool begins);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_LINK_FAULTS_H_
