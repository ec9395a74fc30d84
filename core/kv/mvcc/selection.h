// Executes a range read, with its filters, sort order and limit.

#ifndef LOCKSTEP_CORE_KV_MVCC_SELECTION_H_
#define LOCKSTEP_CORE_KV_MVCC_SELECTION_H_

#include <cstdint>
#include <vector>

#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Returns true if the range has a filter or a sort order, so that its limit alone does not bound the scan.
bool NeedsFullScan(const Range& range);

struct Selection {
  // In the order of the response. Unlike its versions, a key does not move while the task pauses.
  std::vector<const Key*> keys;
  std::uint64_t bytes = 0;  // of the keys and values in the response
  std::uint64_t count = 0;  // the keys in the range, regardless of the limit
  bool more = false;        // the limit has cut off keys
};

// Both read at the range's revision, or at that of `work` if the range has none. REQUIRES: the revision is readable.
Task<Selection> SelectKeys(const History& history, const Range& range, Work& work);
// `result` has its values after Work::Load().
Task<> Select(const History& history, const Range& range, Work& work, RangeResult* result);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_SELECTION_H_
