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

// What a transaction takes in memory if it runs now, in either branch.
struct TransactionCost {
  std::uint64_t result_bytes = 0;
  bool returns_range = false;
  bool has_long_range = false;  // which result_bytes omits, because counting it would take long
  // The puts that keep their value, and the size of these values. Each is copied, though no log entry contains it.
  std::uint64_t kept_values = 0;
  std::uint64_t kept_bytes = 0;
};
TransactionCost CostOf(const Store& store, const TransactionView& transaction);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_NEEDED_VALUES_H_
