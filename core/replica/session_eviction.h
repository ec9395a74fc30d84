// Keeps the responses that sessions save within the leader's memory limit.
//
// Their limit in core/kv/bounds.h is part of the command format, and is too high for a small member. Members must not
// drop responses on their own, so the leader closes sessions through the log.

#ifndef LOCKSTEP_CORE_REPLICA_SESSION_EVICTION_H_
#define LOCKSTEP_CORE_REPLICA_SESSION_EVICTION_H_

#include <cstdint>
#include <vector>

#include "core/kv/types.h"

namespace lockstep {

// Returns the sessions to close, so that the others' responses take well below `bytes_max`: the longest idle of those
// that hold more than an equal share.
std::vector<SessionId> SessionsToEvict(std::vector<kv::SessionInfo> sessions,
                                       std::uint64_t bytes_max);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_SESSION_EVICTION_H_
