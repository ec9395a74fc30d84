// Derives all memory limits of a node from one ceiling, the setting memory-bytes-max (docs/reference/memory.md).

#ifndef LOCKSTEP_SERVER_NODE_BASE_MEMORY_CEILING_H_
#define LOCKSTEP_SERVER_NODE_BASE_MEMORY_CEILING_H_

#include "server/node/base/settings.h"

namespace lockstep::server {

// Lowers each limit to its share of Settings::memory_bytes_max, except those that the operator has set.
// REQUIRES: memory_bytes_max is not 0.
void ApplyMemoryCeiling(Settings* settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_MEMORY_CEILING_H_
