// Which values a read or a transaction may look at. They must be in memory before it runs: a transaction cannot
// stop halfway.

#ifndef LOCKSTEP_CORE_KV_NEEDED_VALUES_H_
#define LOCKSTEP_CORE_KV_NEEDED_VALUES_H_

#include <cstdint>
#include <string_view>

#include "core/kv/command_view.h"
#include "core/kv/store.h"
#include "core/kv/types.h"
#include "core/kv/value_set.h"

namespace lockstep::kv {

void RequireValue(const Store& store, std::string_view key, ValueSet& values);
void RequireValues(const Store& store, const Range& range, ValueSet& values);

struct Circumstances {
  bool wants_results = true;
  // Up to `deleted_before` keys may be deleted before the transaction runs, so either branch may be taken.
  bool is_uncertain = false;
  std::uint64_t deleted_before = 0;
};

// The values of the branches are named only once those of the conditions are in memory.
void RequireValues(const Store& store, const TransactionView& transaction,
                   const Circumstances& circumstances, ValueSet& values);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_NEEDED_VALUES_H_
