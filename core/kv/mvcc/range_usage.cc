#include "core/kv/mvcc/range_usage.h"

#include <algorithm>
#include <utility>

#include "core/kv/mvcc/history.h"

namespace lockstep::kv {
namespace {

KeyUsage UsageOfVersion(const Version& version, bool is_newest) {
  const std::uint64_t bytes = version.key->key().size() + version.value_size();
  return is_newest && !version.is_delete() ? KeyUsage{.keys = 1, .bytes = bytes}
                                           : KeyUsage{.history_bytes = bytes + Version::kPutBytes};
}

void Increase(KeyUsage& usage, const KeyUsage& by) {
  usage = {usage.keys + by.keys, usage.bytes + by.bytes, usage.history_bytes + by.history_bytes};
}

void Decrease(KeyUsage& usage, const KeyUsage& by) {
  usage = {usage.keys - by.keys, usage.bytes - by.bytes, usage.history_bytes - by.history_bytes};
}

Task<KeyUsage> CountVersions(KeyInterval keys, const History& history, Work& work) {
  KeyUsage usage;
  for (auto at = history.KeysFrom(keys.begin); !at.AtEnd(); at.Next()) {
    const Key& key = *at.entry();
    if (keys.end.has_value() && key.key() >= *keys.end) break;
    for (const Version* version = key.newest; version != nullptr; version = version->older) {
      co_await work.Pause();
      work.CountItem();
      Increase(usage, UsageOfVersion(*version, version == key.newest));
    }
  }
  co_return usage;
}

}  // namespace

std::vector<KeyInterval> UnionOf(std::vector<KeyInterval> intervals) {
  std::ranges::sort(intervals, {}, &KeyInterval::begin);
  std::vector<KeyInterval> merged;
  for (const KeyInterval& next : intervals) {
    if (merged.empty() || (merged.back().end.has_value() && merged.back().end < next.begin)) {
      merged.push_back(next);
    } else if (auto& end = merged.back().end;
               end.has_value() && (!next.end.has_value() || end < next.end)) {
      end = next.end;
    }
  }
  return merged;
}

Task<RangeUsage> RangeUsage::Of(std::vector<KeyInterval> intervals, const History& history,
                                Work& work) {
  // How many intervals begin at a key, less those that end there.
  std::vector<std::pair<std::string_view, int>> bounds;
  for (const KeyInterval& interval : intervals) {
    bounds.emplace_back(interval.begin, 1);
    if (interval.end.has_value()) bounds.emplace_back(*interval.end, -1);
  }
  std::ranges::sort(bounds);
  work.Spend(bounds.size());

  RangeUsage next;
  int open = 0;
  for (const auto& [key, step] : bounds) {
    if (next.segments_.empty() || next.segments_.back().begin != key) {
      next.segments_.push_back({.begin = history.usage().ShareBound(key)});
      next.bytes_ += 4 * sizeof(Segment) + key.size();
    }
    open += step;
    next.segments_.back().is_counted = open > 0;
  }
  next.segments_.shrink_to_fit();

  for (std::size_t i = 0; i < next.segments_.size(); ++i) {
    if (!next.segments_[i].is_counted) continue;
    co_await work.Pause();
    work.Spend(1);
    const KeyInterval keys = next.IntervalOf(i);
    if (const KeyUsage* const known = history.usage().FindExactly(keys)) {
      next.segments_[i].usage = *known;
    } else {
      const KeyUsage counted = co_await CountVersions(keys, history, work);
      next.segments_[i].usage = counted;
    }
  }
  co_return std::move(next);
}

KeyUsage RangeUsage::Sum(std::span<const KeyInterval> intervals) const {
  KeyUsage sum;
  for (const auto& [begin, end] : intervals) {
    auto segment = std::ranges::lower_bound(segments_, begin, {}, &BeginOf);
    for (; segment != segments_.end() && (!end.has_value() || BeginOf(*segment) < *end);
         ++segment) {
      Increase(sum, segment->usage);
    }
  }
  return sum;
}

std::size_t RangeUsage::RankOf(std::string_view key) const {
  return static_cast<std::size_t>(std::ranges::upper_bound(segments_, key, {}, &BeginOf) -
                                  segments_.begin());
}

Bytes RangeUsage::ShareBound(std::string_view key) const {
  const std::size_t rank = RankOf(key);
  return rank != 0 && segments_[rank - 1].begin == key ? segments_[rank - 1].begin
                                                       : Bytes::Copy(key);
}

KeyInterval RangeUsage::IntervalOf(std::size_t segment) const {
  KeyInterval keys{.begin = segments_[segment].begin.view(), .end = {}};
  if (segment + 1 < segments_.size()) keys.end = segments_[segment + 1].begin.view();
  return keys;
}

const KeyUsage* RangeUsage::FindExactly(const KeyInterval& keys) const {
  const std::size_t rank = RankOf(keys.begin);
  if (rank == 0 || !segments_[rank - 1].is_counted) return nullptr;
  const KeyInterval own = IntervalOf(rank - 1);
  return own.begin == keys.begin && own.end == keys.end ? &segments_[rank - 1].usage : nullptr;
}

void RangeUsage::Update(const Version& version, bool is_added) {
  const std::size_t rank = RankOf(version.key->key());
  if (rank == 0 || !segments_[rank - 1].is_counted) return;
  KeyUsage& usage = segments_[rank - 1].usage;
  if (!is_added) return Decrease(usage, UsageOfVersion(version, version.newer == nullptr));
  Increase(usage, UsageOfVersion(version, /*is_newest=*/true));
  if (version.older != nullptr) {
    Decrease(usage, UsageOfVersion(*version.older, /*is_newest=*/true));
    Increase(usage, UsageOfVersion(*version.older, /*is_newest=*/false));
  }
}

}  // namespace lockstep::kv
