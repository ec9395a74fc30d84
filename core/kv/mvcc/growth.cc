#include "core/kv/mvcc/growth.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "core/kv/mvcc/range_usage.h"

namespace lockstep::kv {
namespace {

// The outcome of the operations so far.
struct PlannedChanges {
  std::span<const bool> path;  // the branches that are left
  // The size of each key's value, or nullopt if it is deleted. These override `deleted`.
  absl::btree_map<std::string_view, std::optional<std::uint64_t>> named = {};
  std::vector<KeyInterval> deleted = {};
};

std::uint64_t KeptValueSize(std::string_view key, const PlannedChanges& changes,
                            const History& history, Work& work) {
  if (const auto named = changes.named.find(key); named != changes.named.end()) {
    return named->second.value_or(0);
  }
  work.Spend(changes.deleted.size());
  const bool is_deleted = std::ranges::any_of(changes.deleted, [key](const KeyInterval& keys) {
    return key >= keys.begin && (!keys.end.has_value() || key < *keys.end);
  });
  const Version* const current = is_deleted ? nullptr : history.Find(key);
  return current == nullptr ? 0 : current->value_size();
}

void PlanRangeDelete(std::string_view key, std::string_view end, PlannedChanges& changes) {
  if (end != kNoEnd && end <= key) return;
  changes.named.erase(changes.named.lower_bound(key),
                      end == kNoEnd ? changes.named.end() : changes.named.lower_bound(end));
  changes.deleted.push_back({key, end == kNoEnd ? std::nullopt : std::optional(end)});
}

Task<> PlanBranch(const TransactionView& transaction, PlannedChanges& changes,
                  const History& history, Work& work) {
  using Kind = OperationView::Kind;
  const bool holds = changes.path.front();
  changes.path = changes.path.subspan(1);
  const auto& branch = holds ? transaction.then : transaction.otherwise;
  for (const OperationView& operation : branch) {
    if (&operation != branch.data()) co_await work.Pause();
    work.Spend(1);
    if (operation.kind == Kind::kNested) {
      co_await PlanBranch(transaction.nested[operation.index], changes, history, work);
    } else if (operation.kind == Kind::kPut) {
      const std::uint64_t size = operation.keeps_value
                                     ? KeptValueSize(operation.key, changes, history, work)
                                     : operation.value_size();
      changes.named[operation.key] = size;
    } else if (operation.kind == Kind::kDeleteRange && !operation.end.empty()) {
      PlanRangeDelete(operation.key, operation.end, changes);
    } else if (operation.kind == Kind::kDeleteRange || operation.kind == Kind::kDelete) {
      changes.named[operation.key] = std::nullopt;
    }
  }
  co_return {};
}

}  // namespace

Task<std::optional<Reason>> CheckGrowth(const TransactionView& transaction,
                                        std::span<const bool> path, Headroom headroom,
                                        const History& history, Work& work) {
  PlannedChanges changes{.path = path};
  co_await PlanBranch(transaction, changes, history, work);

  KeyUsage added;
  KeyUsage removed;
  const auto remove = [&removed](const Version& version) {
    ++removed.keys;
    removed.bytes += version.key->key().size() + version.value_size();
  };
  const auto excess = [&]() -> std::optional<Reason> {
    if (added.bytes - std::min(added.bytes, removed.bytes) > headroom.bytes) {
      return Reason::kBytesLimit;
    }
    if (added.keys - std::min(added.keys, removed.keys) > headroom.keys) return Reason::kKeysLimit;
    return std::nullopt;
  };
  for (const auto& named : changes.named) {
    if (changes.named.size() > 1) co_await work.Pause();
    work.Spend(1);
    if (const Version* const current = history.Find(named.first)) remove(*current);
    if (named.second.has_value()) {
      ++added.keys;
      added.bytes += named.first.size() + *named.second;
    }
  }
  // The ranges are visited only until they have freed enough.
  const auto visit = [&](const Version& version) {
    if (!changes.named.contains(version.key->key())) remove(version);
    return excess().has_value();
  };
  const std::vector<KeyInterval> deleted = UnionOf(std::move(changes.deleted));
  for (const KeyInterval& keys : deleted) {
    if (!excess().has_value()) break;
    co_await history.Walk(keys.begin, keys.end.value_or(kNoEnd), Revision(), work, visit);
  }
  co_return excess();
}

}  // namespace lockstep::kv
