// Counts the keys and versions in chosen ranges of the index. The ranges may overlap: their bounds divide the keys into
// segments, and a change updates only the segment of its key.

#ifndef LOCKSTEP_CORE_KV_MVCC_RANGE_USAGE_H_
#define LOCKSTEP_CORE_KV_MVCC_RANGE_USAGE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/mvcc/work.h"

namespace lockstep::kv {

class History;

struct KeyInterval {
  std::string_view begin;
  std::optional<std::string_view> end;  // exclusive; nullopt if unbounded
};

// Returns ascending intervals that have the same keys, and gaps between them.
std::vector<KeyInterval> UnionOf(std::vector<KeyInterval> intervals);

struct KeyUsage {
  std::uint64_t keys = 0;
  std::uint64_t bytes = 0;  // of those keys and their uncompressed values
  // Overwritten versions and tombstones, each with its key and its overhead.
  std::uint64_t history_bytes = 0;

  friend bool operator==(const KeyUsage&, const KeyUsage&) = default;
};

class RangeUsage {
 public:
  // Returns the counts for `intervals`. It visits only the segments that `history` does not count yet.
  // REQUIRES: the history does not change while the task is paused.
  static Task<RangeUsage> Of(std::vector<KeyInterval> intervals, const History& history,
                             Work& work);

  // REQUIRES: the intervals are disjoint, and each is the union of some that are counted.
  KeyUsage Sum(std::span<const KeyInterval> intervals) const;

  // Call it for each new version, which must be linked to its predecessor, and before a version is erased.
  void Add(const Version& added) {
    if (!segments_.empty()) Update(added, /*is_added=*/true);
  }
  void Remove(const Version& erased) {
    if (!segments_.empty()) Update(erased, /*is_added=*/false);
  }

  std::size_t bytes() const { return bytes_; }  // its memory, and that for replacing it

 private:
  // It ends where the next one begins.
  struct Segment {
    Bytes begin;  // shared with the RangeUsage that replaces this one
    bool is_counted = false;
    KeyUsage usage = {};
  };

  static std::string_view BeginOf(const Segment& segment) { return segment.begin.view(); }
  // Returns a copy of `key`, or the bytes of the segment that begins there.
  Bytes ShareBound(std::string_view key) const;
  // Returns the number of segments that begin at or before `key`.
  std::size_t RankOf(std::string_view key) const;
  KeyInterval IntervalOf(std::size_t segment) const;
  // Returns null unless one counted segment has exactly these keys.
  const KeyUsage* FindExactly(const KeyInterval& keys) const;
  void Update(const Version& version, bool is_added);

  std::vector<Segment> segments_;  // ascending
  std::size_t bytes_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_RANGE_USAGE_H_
