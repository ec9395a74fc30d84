// An index of the history by key, which scans build for each other (adaptive indexing, as in Idreos et al., "Database
// Cracking", 2007). Writes do not maintain it, and it is empty until a scan has passed over changes.
//
// For each segment of versions (core/kv/mvcc/versions.h), it has the first changes sorted by key, in two bytes each. A
// binary search there replaces a scan of thousands of changes. Scans extend the sorted part in proportion to the work
// that they waste, so all of them together pass over each change only kScansPerInsertion times on average.

#ifndef LOCKSTEP_CORE_KV_MVCC_CHANGE_INDEX_H_
#define LOCKSTEP_CORE_KV_MVCC_CHANGE_INDEX_H_

#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/types.h"

namespace lockstep::kv {

inline bool IsInRange(std::string_view key, const KeyRange& keys) {
  if (keys.end.empty()) return key == keys.key;
  return key >= keys.key && (keys.end == kNoEnd || key < keys.end);
}

// It points into one History, and must be replaced together with it.
class ChangeIndex {
 public:
  // An insertion takes about as long as passing over this many changes.
  static constexpr std::uint64_t kScansPerInsertion = 8;

  // Must be called after a compaction, before any other function.
  void Compact(Revision compacted);

  // If `change` is in the sorted part of its segment, returns the last change of that part, and appends the offsets of
  // the part's later changes of `keys`, in any order. Otherwise returns null.
  const Version* Find(const Version& change, const KeyRange& keys,
                      std::vector<Versions::Offset>* offsets, Work& work) const;

  // Records that a scan has passed over `change`. REQUIRES: it is neither sorted nor compacted.
  void Scanned(const History& history, const Version& change, Work& work) {
    if (++scanned_ % kScansPerInsertion == 0) Extend(history, change, work);
  }

  std::uint64_t bytes() const { return bytes_; }

 private:
  // The changes of a segment from the first one that is not compacted up to `last`.
  struct SortedPart {
    Revision first_revision;
    const Version* last = nullptr;
    std::vector<Versions::Offset> by_key;

    std::string_view KeyAt(Versions::Offset offset) const {
      return Versions::AtOffset(last, offset)->key->key();
    }
    std::uint64_t bytes() const;
  };

  // Adds one change to the sorted part of the segment of `change`.
  void Extend(const History& history, const Version& change, Work& work);

  std::map<std::uint64_t, SortedPart> parts_;  // by segment number
  std::uint64_t scanned_ = 0;
  std::uint64_t bytes_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_CHANGE_INDEX_H_
