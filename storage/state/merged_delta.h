// The changes of a checkpoint, which the core takes in pieces, as one.

#ifndef LOCKSTEP_STORAGE_STATE_MERGED_DELTA_H_
#define LOCKSTEP_STORAGE_STATE_MERGED_DELTA_H_

#include <vector>

#include "core/kv/rows.h"

namespace lockstep::storage {

// What leads where all of `deltas` lead, one after the other. A row that one of them adds and a
// later one removes is not in it. REQUIRES: there is at least one.
kv::Delta Join(std::vector<kv::Delta> deltas);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_MERGED_DELTA_H_
