// Packs the tombstones of a large delete. No checkpoint can begin in the middle of an entry, so all of them wait in
// memory. The packed form is never stored or sent.

#ifndef LOCKSTEP_CORE_KV_FORMAT_TOMBSTONES_H_
#define LOCKSTEP_CORE_KV_FORMAT_TOMBSTONES_H_

#include <vector>

#include "core/kv/rows.h"

namespace lockstep::kv {

// Moves `delta.added` to `delta.tombstones`, if those rows are consecutive tombstones of one revision.
// REQUIRES: they are key rows.
void PackTombstones(Delta& delta);

std::vector<Row> UnpackTombstones(const PackedTombstones& packed);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_TOMBSTONES_H_
