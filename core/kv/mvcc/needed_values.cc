#include "core/kv/mvcc/needed_values.h"

#include <algorithm>
#include <string_view>

#include "core/kv/mvcc/selection.h"

namespace lockstep::kv {
namespace {

bool SortsTooMany(const Store& store, const TransactionView& transaction, std::uint64_t bytes_max,
                  Work& work) {
  for (const Range& range : transaction.ranges) {
    if (range.target != SortTarget::kValue || range.count_only || store.Refuses(range)) continue;
    const bool sorts_all = range.limit == 0 || NeedsFullScan(range);
    std::uint64_t keys = 0;
    std::uint64_t bytes = 0;
    const Task<> walk = store.history().Walk(range.keys.key, range.keys.end, range.revision, work,
                                             [&](const Version& version) {
                                               bytes += version.value_size();
                                               return sorts_all || ++keys <= range.limit;
                                             });
    if (!walk.is_done() || bytes > bytes_max) return true;
  }
  return std::any_of(
      transaction.nested.begin(), transaction.nested.end(),
      [&](const TransactionView& nested) { return SortsTooMany(store, nested, bytes_max, work); });
}

class CostCounter {
 public:
  explicit CostCounter(const Store& store) : store_(store) {}

  void Add(const TransactionView& transaction) {
    for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
      for (const OperationView& operation : *branch) Add(operation, transaction);
    }
  }

  TransactionCost cost;

 private:
  void Add(const OperationView& operation, const TransactionView& whole) {
    using Kind = OperationView::Kind;
    if (operation.kind == Kind::kNested) {
      Add(whole.nested[operation.index]);
    } else if (operation.kind == Kind::kRange) {
      const Range& range = whole.ranges[operation.index];
      if (!range.count_only && !store_.Refuses(range)) {
        AddResult(range.keys.key, range.keys.end, range.revision);
      }
    } else if (!operation.without_previous) {
      AddResult(operation.key, operation.end, {});
    }
    if (operation.keeps_value) {
      ++cost.kept_values;
      cost.kept_bytes += ValueBytes(operation.key);
    }
  }

  std::uint64_t ValueBytes(std::string_view key, Revision revision = {}) const {
    const Version* const version = store_.history().FindAt(key, revision);
    return version == nullptr ? 0 : version->value_size();
  }
  void AddResult(std::string_view key, std::string_view end, Revision revision) {
    if (end.empty()) {
      cost.result_bytes += kKeyValueMemoryBytes + key.size() + ValueBytes(key, revision);
      return;
    }
    cost.returns_range = true;
    if (cost.has_long_range) return;
    Work work(store_.history(), {}, {.slice = units_left_});
    const auto add = [this](const Version& version) {
      cost.result_bytes += kKeyValueMemoryBytes + version.key->key().size() + version.value_size();
      return true;
    };
    cost.has_long_range = !store_.history().Walk(key, end, revision, work, add).is_done();
    units_left_ -= std::min(units_left_, work.TakeEffort().units);
  }

  const Store& store_;
  std::uint64_t units_left_ = 512;
};

}  // namespace

void PrefetchValues(const Store& store, const TransactionView& transaction, bool wants_results,
                    Work& work) {
  using Kind = OperationView::Kind;
  const auto prefetch = [&](std::string_view key) {
    if (const Version* const version = store.history().Find(key))
      work.FetchValue(*version, nullptr);
  };
  bool succeeds = true;
  for (const ConditionView& condition : transaction.conditions) {
    if (!condition.end.empty()) continue;
    if (condition.target == Target::kValue) prefetch(condition.key);
    succeeds = succeeds && store.HoldsNow(condition, {}).value_or(true);
  }
  for (const OperationView& operation : succeeds ? transaction.then : transaction.otherwise) {
    if (operation.kind == Kind::kRange) {
      const Range& range = transaction.ranges[operation.index];
      if (wants_results && range.keys.end.empty() && !range.keys_only && !range.count_only) {
        prefetch(range.keys.key);
      }
    } else if (operation.kind != Kind::kNested && operation.end.empty() &&
               (operation.keeps_value || (wants_results && !operation.without_previous))) {
      prefetch(operation.key);
    }
  }
}

TransactionCost CostOf(const Store& store, const TransactionView& transaction) {
  CostCounter counter(store);
  counter.Add(transaction);
  return counter.cost;
}

bool SortsTooManyValues(const Store& store, const TransactionView& transaction,
                        std::uint64_t bytes_max) {
  const History& history = store.history();
  if (history.live_bytes() + history.past_bytes() <= bytes_max) return false;
  Work work(history, {}, {.slice = kSortedKeysMax});
  return SortsTooMany(store, transaction, bytes_max, work);
}

}  // namespace lockstep::kv
