#include "core/kv/mvcc/selection.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <utility>

#include "absl/container/btree_set.h"

namespace lockstep::kv {
namespace {

bool IsWithin(Revision revision, Revision min, Revision max) {
  return revision >= min && (max == Revision() || revision <= max);
}

bool PassesFilters(const Version& version, const Range& range) {
  return IsWithin(version.revision(), range.mod_revision_min, range.mod_revision_max) &&
         IsWithin(version.create_revision(), range.create_revision_min, range.create_revision_max);
}

Revision RevisionOf(const Range& range, const Work& work) {
  return range.revision == Revision() ? work.revision() : range.revision;
}

std::uint64_t ResponseBytesOf(const Version& version, const Range& range) {
  return version.key->key().size() + (range.keys_only ? 0 : version.value_size());
}

// Returns the sort key, or 0 when sorting by key or value.
std::uint64_t RankOf(const Version& version, SortTarget target) {
  return target == SortTarget::kVersion          ? version.version()
         : target == SortTarget::kCreateRevision ? version.create_revision().value
         : target == SortTarget::kModRevision    ? version.revision().value
                                                 : 0;
}

// Sorts stably, and keeps one key more than the limit. REQUIRES: `keys` are in key order.
Task<> Sort(const History& history, std::vector<const Key*>& keys, const Range& range, Work& work) {
  const Revision revision = RevisionOf(range, work);
  std::vector<Bytes> values;
  if (range.target == SortTarget::kValue) {
    values.reserve(keys.size());
    for (const Key* key : keys) {
      co_await work.Pause();
      work.CountItem();
      work.FetchValue(*history.VersionAt(*key, revision, work), &values.emplace_back());
    }
    co_await work.Load();
  }
  struct Ranked {
    std::uint64_t rank;
    const Bytes* value;
    const Key* key;
  };
  const auto less = [descends = range.order == SortOrder::kDescending](const Ranked& a,
                                                                       const Ranked& b) {
    const Ranked& low = descends ? b : a;
    const Ranked& high = descends ? a : b;
    return low.value == nullptr ? low.rank < high.rank : low.value->view() < high.value->view();
  };
  absl::btree_multiset<Ranked, decltype(less)> sorted(less);
  for (std::size_t i = 0; i < keys.size(); ++i) {
    co_await work.Pause();
    work.CountItem();
    work.Spend(2);
    work.SpendBytes(values.empty() ? 0 : values[i].size());
    sorted.insert({RankOf(*history.VersionAt(*keys[i], revision, work), range.target),
                   values.empty() ? nullptr : &values[i], keys[i]});
    if (range.limit != 0 && sorted.size() - 1 > range.limit) sorted.erase(std::prev(sorted.end()));
  }
  keys.clear();
  for (const Ranked& each : sorted) {
    co_await work.Pause();
    work.CountItem();
    keys.push_back(each.key);
  }
  co_return {};
}

Task<> SelectMany(const History& history, const Range& range, Work& work, RangeResult* result) {
  if (range.count_only) {
    result->count = co_await history.Count(range.keys, RevisionOf(range, work), work);
    co_return {};
  }
  const Selection selection = co_await SelectKeys(history, range, work);
  result->count = selection.count;
  result->more = selection.more;
  if (!work.MayAddToResult(selection.bytes, selection.keys.size())) co_return {};
  co_await work.Reserve(selection.bytes, selection.keys.size());
  result->found.reserve(selection.keys.size());
  for (const Key* key : selection.keys) {
    co_await work.Pause();
    work.CountItem();
    work.Fill(*history.VersionAt(*key, RevisionOf(range, work), work),
              &result->found.emplace_back(), !range.keys_only);
  }
  co_return {};
}

}  // namespace

bool NeedsFullScan(const Range& range) {
  const bool has_bounds =
      range.mod_revision_min != Revision() || range.mod_revision_max != Revision() ||
      range.create_revision_min != Revision() || range.create_revision_max != Revision();
  return range.order != SortOrder::kNone || has_bounds;
}

// As in etcd, a range with a sort target but no sort order is truncated to its limit before it is sorted.
Task<Selection> SelectKeys(const History& history, const Range& range, Work& work) {
  const Revision revision = RevisionOf(range, work);
  const bool is_by_key = range.target == SortTarget::kKey && range.order != SortOrder::kDescending;
  const bool needs_all = range.limit == 0 || (NeedsFullScan(range) && !is_by_key);
  Selection selection;
  selection.count = co_await history.Count(range.keys, revision, work);
  std::vector<const Key*>& keys = selection.keys;
  const std::uint64_t keys_max =
      needs_all ? selection.count : std::min(selection.count, range.limit) + 1;
  constexpr std::uint64_t kChosenKeyBytes = 8;
  co_await work.Reserve(keys_max * kChosenKeyBytes);
  keys.reserve(keys_max);
  std::uint64_t value_bytes = 0;
  const auto choose = [&](const Version& version) {
    if (!PassesFilters(version, range)) return true;
    keys.push_back(version.key);
    value_bytes += version.value_size();
    const bool is_returned = range.limit == 0 || keys.size() <= range.limit;
    selection.bytes += is_returned ? ResponseBytesOf(version, range) : 0;
    return needs_all || is_returned;
  };
  co_await history.Walk(range.keys.key, range.keys.end, revision, work, choose);

  if (range.target != SortTarget::kKey) {
    const std::uint64_t held = range.target == SortTarget::kValue ? value_bytes : 0;
    co_await work.Reserve(held);
    co_await Sort(history, keys, range, work);
    work.Release(held);
  } else if (!is_by_key) {
    std::reverse(keys.begin(), keys.end());
  }
  selection.more = range.limit != 0 && keys.size() > range.limit;
  if (selection.more) keys.resize(range.limit);
  if (selection.more && !is_by_key) {
    selection.bytes = 0;
    for (const Key* key : keys) {
      co_await work.Pause();
      work.CountItem();
      selection.bytes += ResponseBytesOf(*history.VersionAt(*key, revision, work), range);
    }
  }
  work.Release(keys_max * kChosenKeyBytes);
  co_return std::move(selection);
}

Task<> Select(const History& history, const Range& range, Work& work, RangeResult* result) {
  if (!range.keys.end.empty()) return SelectMany(history, range, work, result);
  const Version* const version = history.FindAt(range.keys.key, RevisionOf(range, work));
  result->count = version == nullptr ? 0 : 1;
  if (version != nullptr && !range.count_only && PassesFilters(*version, range)) {
    work.Hold(ResponseBytesOf(*version, range));
    work.Fill(*version, &result->found.emplace_back(), !range.keys_only);
  }
  return Done();
}

}  // namespace lockstep::kv
