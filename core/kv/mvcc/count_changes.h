// The versions that create or delete a key, in write order. Undoing them gives the number of keys at an earlier revision.
// Consecutive ones share an element, so a bulk load or a large delete takes almost no memory here.

#ifndef LOCKSTEP_CORE_KV_MVCC_COUNT_CHANGES_H_
#define LOCKSTEP_CORE_KV_MVCC_COUNT_CHANGES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "core/kv/mvcc/versions.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Changes are numbered, and keep their numbers. Their versions must not move or be erased.
class CountChanges {
 public:
  // Must be called with each new version.
  void Add(const Version* version) {
    if (version->version() > 1) {
      is_open_ = false;
      return;
    }
    if (!is_open_ || runs_.empty() || end_ - runs_.back().number == kRunMax) {
      runs_.push_back({version, end_});
    }
    is_open_ = true;
    ++end_;
  }

  // Removes the changes up to and including `revision`.
  void EraseUpTo(Revision revision) {
    const std::uint64_t kept = FirstAfter(revision);
    if (kept == end_) {
      runs_.clear();
      return;
    }
    const Run first{At(kept), kept};
    runs_.erase(runs_.cbegin(), RunOf(kept));
    runs_.front() = first;
  }

  // The number of the next change.
  std::uint64_t end() const { return end_; }

  // Returns the number of the first change after `revision`, or end().
  std::uint64_t FirstAfter(Revision revision) const {
    const auto later = std::partition_point(runs_.begin(), runs_.end(), [revision](const Run& run) {
      return run.first->revision() <= revision;
    });
    const std::uint64_t limit = later == runs_.end() ? end_ : later->number;
    if (later == runs_.begin()) return limit;
    Run at = *(later - 1);
    while (at.number < limit && at.first->revision() <= revision) {
      at = {Versions::Next(at.first), at.number + 1};
    }
    return at.number;
  }

  // `previous` is null or the change before it, which may save a search. REQUIRES: the change exists.
  const Version* At(std::uint64_t number, const Version* previous = nullptr) const {
    if (const Version* const next = previous == nullptr ? nullptr : Versions::Next(previous);
        next != nullptr && next->version() <= 1) {
      return next;
    }
    Run at = *RunOf(number);
    for (; at.number < number; ++at.number) at.first = Versions::Next(at.first);
    return at.first;
  }

  std::size_t bytes() const { return runs_.size() * sizeof(Run); }

 private:
  static constexpr std::uint64_t kRunMax = 64;  // bounds the cost of a search

  struct Run {
    const Version* first = nullptr;
    std::uint64_t number = 0;  // of `first`
  };

  std::deque<Run>::const_iterator RunOf(std::uint64_t number) const {
    return std::partition_point(runs_.begin(), runs_.end(),
                                [number](const Run& run) { return run.number <= number; }) -
           1;
  }

  std::deque<Run> runs_;
  std::uint64_t end_ = 0;
  bool is_open_ = false;  // the newest version is a change
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_COUNT_CHANGES_H_
