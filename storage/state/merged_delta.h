// Merges the deltas of a checkpoint, which the core collects in several steps.

#ifndef LOCKSTEP_STORAGE_STATE_MERGED_DELTA_H_
#define LOCKSTEP_STORAGE_STATE_MERGED_DELTA_H_

#include <vector>

#include "core/kv/rows.h"

namespace lockstep::storage {

// Returns one delta with the effect of applying `deltas` in order. A row that is added and later removed is omitted,
// unless it is packed. REQUIRES: `deltas` is not empty.
kv::Delta Join(std::vector<kv::Delta> deltas);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_MERGED_DELTA_H_
