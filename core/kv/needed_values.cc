#include "core/kv/needed_values.h"

#include <limits>
#include <string>

#include "core/kv/selection.h"

namespace lockstep::kv {
namespace {

void RequireAll(const History& history, const KeyRange& keys, ValueSet& values) {
  history.Walk(keys, {}, [&values](const Version& version) {
    values.Require(version);
    return !values.is_too_large();
  });
}

// `changed` keys may be written or deleted before the range is read. Each of them lets at most one other key move up
// into the limit. New values are in memory anyway.
void RequireSelected(const Store& store, Range range, bool returns_values, std::uint64_t changed,
                     ValueSet& values) {
  const bool sorts_values = range.target == SortTarget::kValue;
  if (range.count_only || (!returns_values && !sorts_values)) return;
  if (range.revision > store.revision()) {
    if (changed == 0) return;
    range.revision = {};  // lease expiry may create that revision
  }
  if (store.Refuses(range)) return;
  if (sorts_values || changed > 0) {
    // Without an order or a filter, the first keys are sorted, and one more than the limit.
    const bool sorts_first = !NeedsAll(range);
    const bool takes_all = range.limit == 0 || (sorts_values && !sorts_first) ||
                           range.limit >= std::numeric_limits<std::uint32_t>::max();
    range.limit = takes_all ? 0 : range.limit + changed + 1;
    if (sorts_values || sorts_first) range.target = SortTarget::kKey;
  }
  bool more = false;
  for (const Version* version : Choose(store.history(), range, 0, more)) values.Require(*version);
}

class TransactionNeeds {
 public:
  TransactionNeeds(const Store& store, const Circumstances& circumstances, ValueSet& values)
      : store_(store),
        circumstances_(circumstances),
        values_(values),
        changed_(circumstances.deleted_before) {}

  void Add(const TransactionView& transaction) {
    bool is_decidable = true;
    for (const ConditionView& condition : transaction.conditions) {
      if (condition.target != Target::kValue) continue;
      store_.history().Walk({std::string(condition.key), std::string(condition.end)}, {},
                            [&](const Version& version) {
                              is_decidable = values_.Require(version) && is_decidable;
                              return !values_.is_too_large();
                            });
    }
    if (circumstances_.is_uncertain) {
      AddBranch(transaction, /*succeeds=*/true);
      AddBranch(transaction, /*succeeds=*/false);
    } else if (is_decidable) {
      AddBranch(transaction, store_.Succeeds(transaction));
    }
  }

 private:
  void AddBranch(const TransactionView& transaction, bool succeeds) {
    using Kind = OperationView::Kind;
    for (const OperationView& operation : succeeds ? transaction.then : transaction.otherwise) {
      if (values_.is_too_large()) return;
      const bool returns_previous = circumstances_.wants_results && !operation.without_previous;
      switch (operation.kind) {
        case Kind::kNested:
          Add(transaction.nested[operation.more]);
          break;
        case Kind::kRange: {
          const Range& range = transaction.ranges[operation.more];
          RequireSelected(store_, range, circumstances_.wants_results && !range.keys_only, changed_,
                          values_);
          break;
        }
        case Kind::kDeleteRange: {
          const KeyRange keys{std::string(operation.key), std::string(operation.end)};
          if (returns_previous) RequireAll(store_.history(), keys, values_);
          changed_ += store_.history().Count(keys, {});
          break;
        }
        case Kind::kPut:
          if (returns_previous || operation.keeps_value)
            RequireValue(store_, operation.key, values_);
          ++changed_;
          break;
        case Kind::kDelete:
        case Kind::kGet:
          if (circumstances_.wants_results) RequireValue(store_, operation.key, values_);
          changed_ += operation.kind == Kind::kDelete ? 1 : 0;
          break;
      }
    }
  }

  const Store& store_;
  const Circumstances& circumstances_;
  ValueSet& values_;
  std::uint64_t changed_;  // keys, by the operations so far
};

}  // namespace

void RequireValue(const Store& store, std::string_view key, ValueSet& values) {
  if (const Version* const version = store.history().Find(key)) values.Require(*version);
}

void RequireValues(const Store& store, const Range& range, ValueSet& values) {
  RequireSelected(store, range, !range.keys_only, 0, values);
}

void RequireValues(const Store& store, const TransactionView& transaction,
                   const Circumstances& circumstances, ValueSet& values) {
  TransactionNeeds(store, circumstances, values).Add(transaction);
}

}  // namespace lockstep::kv
