// Cheap estimates, before a transaction runs, of the values that it will need. Values may be only on disk; a Work loads
// them.

#ifndef LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_
#define LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_

#include <cstdint>

#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/mvcc/work.h"

namespace lockstep::kv {

// Makes `work` cache the values of the single keys that the transaction is likely to read. No result depends on this.
void PrefetchValues(const Store& store, const TransactionView& transaction, bool wants_results,
                    Work& work);

// Returns true if a sort by value, in any branch, may hold more than `bytes_max` of values in memory. Assumes so if the
// store is larger than that, and the sorts cover more than kSortedKeysMax keys.
bool SortsTooManyValues(const Store& store, const TransactionView& transaction,
                        std::uint64_t bytes_max);
inline constexpr std::uint64_t kSortedKeysMax = 65'536;

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_
