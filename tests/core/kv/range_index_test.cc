#include "core/kv/mvcc/range_index.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "tests/core/kv/generators.h"

namespace lockstep::kv {
namespace {

struct Owner {
  std::uint64_t number = 0;
  KeyRange range;
};

RC_GTEST_PROP(RangeIndexProperty, FindsTheRangesThatHoldAKeyAndNoOthers, ()) {
  // Each step inserts a range or erases an existing one, and then looks up a key.
  const auto steps =
      *rc::gen::container<std::vector<std::tuple<KeyRange, std::size_t, std::string>>>(
          rc::gen::tuple(AnyKeyRange(), rc::gen::inRange<std::size_t>(0, 12), AnyKey()));
  RangeIndex<const Owner> index;
  std::map<std::uint64_t, Owner> owners;
  std::uint64_t last = 0;
  for (const auto& [range, erased, key] : steps) {
    const bool is_range = !range.end.empty() && (range.end == kNoEnd || range.end > range.key);
    if (erased < owners.size()) {
      const auto owner = std::next(owners.begin(), static_cast<std::ptrdiff_t>(erased));
      index.Erase(owner->second.range, owner->first);
      owners.erase(owner);
    } else if (is_range) {
      ++last;
      const Owner& owner = owners[last] = {last, range};
      index.Insert(range, last, &owner);
    }
    std::set<std::uint64_t> expected;
    for (const auto& [number, owner] : owners) {
      if (owner.range.key <= key && (owner.range.end == kNoEnd || key < owner.range.end)) {
        expected.insert(number);
      }
    }
    std::vector<std::uint64_t> found;
    index.ForEach(key, [&found](const Owner* owner) { found.push_back(owner->number); });
    RC_ASSERT(std::set<std::uint64_t>(found.begin(), found.end()) == expected);
    RC_ASSERT(found.size() == expected.size());
    RC_ASSERT(index.empty() == owners.empty());
  }
}

}  // namespace
}  // namespace lockstep::kv
