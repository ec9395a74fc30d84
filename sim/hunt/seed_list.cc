#include "sim/hunt/seed_list.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace lockstep::sim {

std::optional<SeedList> SeedList::Parse(const std::string& text) {
  std::vector<Range> ranges;
  for (const absl::string_view item : absl::StrSplit(text, ',')) {
    const std::vector<absl::string_view> bounds = absl::StrSplit(item, '-');
    std::int64_t first = 0;
    std::int64_t last = 0;
    if (bounds.size() > 2 || !absl::SimpleAtoi(bounds.front(), &first) ||
        !absl::SimpleAtoi(bounds.back(), &last) || first > last) {
      return std::nullopt;
    }
    ranges.push_back({static_cast<std::uint64_t>(first), static_cast<std::uint64_t>(last)});
  }
  std::ranges::sort(ranges, {}, &Range::first);
  SeedList list;
  for (const Range& range : ranges) {
    if (list.ranges_.empty() || range.first > list.ranges_.back().last + 1) {
      list.ranges_.push_back(range);
    } else {
      list.ranges_.back().last = std::max(list.ranges_.back().last, range.last);
    }
  }
  return list;
}

std::uint64_t SeedList::size() const {
  std::uint64_t size = 0;
  for (const Range& range : ranges_) {
    size += range.last - range.first + 1;
  }
  return size;
}

std::optional<std::uint64_t> SeedList::FirstFrom(std::uint64_t seed) const {
  const auto range = std::ranges::lower_bound(ranges_, seed, {}, &Range::last);
  return range == ranges_.end() ? std::nullopt : std::optional(std::max(seed, range->first));
}

std::string SeedList::ToString() const {
  return absl::StrJoin(ranges_, ",", [](std::string* to, const Range& range) {
    absl::StrAppend(to, range.first,
                    range.last == range.first ? "" : absl::StrCat("-", range.last));
  });
}

}  // namespace lockstep::sim
