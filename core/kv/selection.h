// Which keys a range returns: its filters, its order and its limit.

#ifndef LOCKSTEP_CORE_KV_SELECTION_H_
#define LOCKSTEP_CORE_KV_SELECTION_H_

#include <cstdint>
#include <vector>

#include "core/kv/history.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Whether all keys of the range must be looked at to know which the response holds.
bool NeedsAll(const Range& range);

// What the range returns, in order. `count` is about how many keys it has. `more`: the limit has left some out.
// REQUIRES: the values that it sorts by are in memory.
std::vector<const Version*> Choose(const History& history, const Range& range, std::uint64_t count,
                                   bool& more);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_SELECTION_H_
