// Crowds of clients press on a member's client port, one kind after the other, while well-behaved clients check that
// they are still served (docs/simulator/saturation.md#the-client-port).

#ifndef LOCKSTEP_SIM_LOAD_CROWDS_H_
#define LOCKSTEP_SIM_LOAD_CROWDS_H_

#include <cstdint>
#include <string>

#include "core/random.h"
#include "sim/base/process.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {

// Throws Violation. REQUIRES: called by a task of `process`; the member at `address` is at rest, and has `memory_bytes`.
void CrowdPort(RpcNetwork& network, Process& process, const std::string& address,
               std::uint64_t memory_bytes, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_CROWDS_H_
