#include "core/kv/auth/key_set.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace lockstep::kv {
namespace {

// No key is empty, so a range from the empty key begins at a zero byte.
std::string_view FirstKeyOf(std::string_view key) { return key.empty() ? kNoEnd : key; }

}  // namespace

KeySet::KeySet(const std::vector<KeyRange>& ranges) {
  std::vector<Interval> all;
  for (const auto& [key, end] : ranges) {
    Interval interval{.begin = std::string(FirstKeyOf(key)), .end = end.empty() ? key + '\0' : end};
    if (end == kNoEnd) interval.end.reset();
    if (!interval.end.has_value() || interval.begin < *interval.end)
      all.push_back(std::move(interval));
  }
  std::sort(all.begin(), all.end(),
            [](const Interval& a, const Interval& b) { return a.begin < b.begin; });
  for (Interval& next : all) {
    if (intervals_.empty()) {
      intervals_.push_back(std::move(next));
      continue;
    }
    std::optional<std::string>& end = intervals_.back().end;
    if (!end.has_value()) return;
    if (*end < next.begin) {
      intervals_.push_back(std::move(next));
    } else if (!next.end.has_value() || *end < *next.end) {
      end = std::move(next.end);
    }
  }
}

bool KeySet::Covers(std::string_view key, std::string_view end) const {
  key = FirstKeyOf(key);
  const auto after = std::upper_bound(
      intervals_.begin(), intervals_.end(), key,
      [](std::string_view wanted, const Interval& each) { return wanted < each.begin; });
  if (after == intervals_.begin()) return false;
  const std::optional<std::string>& limit = std::prev(after)->end;
  return !limit.has_value() || (key < *limit && end != kNoEnd && end <= *limit);
}

}  // namespace lockstep::kv
