#include "storage/state/merged_delta.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iterator>
#include <utility>

#include "core/assert.h"

namespace lockstep::storage {
namespace {

// One delta's change to a row.
struct Change {
  std::uint64_t id = 0;
  std::size_t delta = 0;   // the index of the delta
  bool existed = true;     // before the change
  kv::Row* row = nullptr;  // null if it is removed
};

}  // namespace

kv::Delta Join(std::vector<kv::Delta> deltas) {
  CORE_ASSERT(!deltas.empty());
  if (deltas.size() == 1) {
    return std::move(deltas.front());
  }
  // Rows that nothing else mentions are moved without further copies.
  std::vector<std::uint64_t> mentioned;
  std::size_t added = 0;
  for (const kv::Delta& delta : deltas) {
    mentioned.insert(mentioned.end(), delta.removed.begin(), delta.removed.end());
    for (const kv::Row& row : delta.changed) {
      mentioned.push_back(row.id);
    }
    added += delta.added.size();
  }
  std::sort(mentioned.begin(), mentioned.end());

  kv::Delta joined{.summary = deltas.back().summary, .membership = deltas.back().membership};
  joined.added.reserve(added);
  std::deque<kv::Row> kept;
  std::vector<Change> changes;
  for (std::size_t i = 0; i < deltas.size(); ++i) {
    for (const std::uint64_t id : deltas[i].removed) {
      changes.push_back({.id = id, .delta = i});
    }
    for (kv::Row& row : std::exchange(deltas[i].added, {})) {
      if (std::binary_search(mentioned.begin(), mentioned.end(), row.id)) {
        changes.push_back({.id = row.id,
                           .delta = i,
                           .existed = false,
                           .row = &kept.emplace_back(std::move(row))});
      } else {
        joined.added.push_back(std::move(row));
      }
    }
    std::ranges::move(deltas[i].tombstones, std::back_inserter(joined.tombstones));
    // Key rows are added in the order of their IDs.
    for (kv::RowValue& value : std::exchange(deltas[i].values, {})) {
      joined.values.push_back(std::move(value));
    }
    for (kv::Row& row : deltas[i].changed) {
      changes.push_back({.id = row.id, .delta = i, .row = &row});
    }
  }
  std::sort(changes.begin(), changes.end(), [](const Change& a, const Change& b) {
    return std::pair(a.id, a.delta) < std::pair(b.id, b.delta);
  });

  bool existed = false;
  for (auto change = changes.begin(); change != changes.end(); ++change) {
    if (change == changes.begin() || std::prev(change)->id != change->id) {
      existed = change->existed;
    }
    if (std::next(change) != changes.end() && std::next(change)->id == change->id) {
      continue;  // the last change wins
    }
    if (change->row != nullptr) {
      (existed ? joined.changed : joined.added).push_back(std::move(*change->row));
    } else if (existed) {
      joined.removed.push_back(change->id);
    }
  }
  const auto by_id = [](const kv::Row& a, const kv::Row& b) { return a.id < b.id; };
  const auto unsorted = std::is_sorted_until(joined.added.begin(), joined.added.end(), by_id);
  std::sort(unsorted, joined.added.end(), by_id);
  std::inplace_merge(joined.added.begin(), unsorted, joined.added.end(), by_id);
  return joined;
}

}  // namespace lockstep::storage
