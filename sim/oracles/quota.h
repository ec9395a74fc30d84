// The quota follows the keys that exist: a node is short of space once they fill it, and no longer once
// enough of them are deleted, whatever history and fragmented memory it still holds.

#ifndef LOCKSTEP_SIM_ORACLES_QUOTA_H_
#define LOCKSTEP_SIM_ORACLES_QUOTA_H_

#include <cstdint>

#include "core/replica.h"

namespace lockstep::sim {

// `replica` has just measured its space, on a disk with plenty of it. Throws Violation.
void CheckQuota(const Replica& replica, std::uint64_t quota);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_QUOTA_H_
