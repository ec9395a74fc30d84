// Which values a transaction will need, as far as that can be seen before it runs and at little cost.

#ifndef LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_
#define LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_

#include <cstdint>

#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/mvcc/work.h"

namespace lockstep::kv {

// Has `work` cache the values of the single keys that the transaction is likely to read. No result depends on it.
void PrefetchValues(const Store& store, const TransactionView& transaction, bool wants_results,
                    Work& work);

// A sort by value holds all its values in memory. Whether one in either branch may have more than `bytes_max`: that is
// assumed if the store exceeds it, and the sorts have too many keys to add them up.
bool SortsTooManyValues(const Store& store, const TransactionView& transaction,
                        std::uint64_t bytes_max);
inline constexpr std::uint64_t kSortedKeysMax = 65'536;

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_
