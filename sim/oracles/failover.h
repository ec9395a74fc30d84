// How long a node may trust a leader that refuses connections (docs/internals/consensus.md).

#ifndef LOCKSTEP_SIM_ORACLES_FAILOVER_H_
#define LOCKSTEP_SIM_ORACLES_FAILOVER_H_

#include "core/raft/config.h"
#include "core/types.h"

namespace lockstep::sim {

inline Duration PatienceAfterRefusal(const raft::Config& config) {
  return config.fast_failover && !config.lease_reads ? config.heartbeat_interval * 3 / 2
                                                     : config.election_timeout;
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_FAILOVER_H_
