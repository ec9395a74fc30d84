// Finds the changes of a range of keys in the history, in their order.
//
// There are two ways, and which is cheaper is not known in advance. Following the history suits a range that has many
// of the changes, or many keys: ChangeIndex lets it skip most other changes. Merging the versions of the range's keys
// suits a range with few keys. So the finder follows the history, and spends as much work on visiting the range's keys
// as it wastes on other changes. Once it has visited all keys, it merges. That costs at most about twice the better way.

#ifndef LOCKSTEP_CORE_KV_MVCC_CHANGE_FINDER_H_
#define LOCKSTEP_CORE_KV_MVCC_CHANGE_FINDER_H_

#include <cstdint>
#include <optional>
#include <queue>
#include <string>
#include <vector>

#include "core/kv/mvcc/change_index.h"
#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// The history may change between two steps, but must not be compacted beyond the first revision.
class ChangeFinder {
 public:
  // Covers the revisions from `first` up to work->revision(). The caller intends to stop after about `units_max`
  // units of work. The other arguments must outlive this.
  ChangeFinder(const History& history, const KeyRange& keys, Revision first,
               std::uint64_t units_max, ChangeIndex* index, Work* work);

  bool is_done() const { return at_ == nullptr || at_->revision() > work_.revision(); }
  // Whether the steps have taken `units_max`, apart from their visits to keys.
  bool is_exhausted() const { return units_ >= units_max_; }

  // All changes before this revision have been returned. REQUIRES, also for Step(): !is_done().
  Revision revision() const { return at_->revision(); }
  // Does one item of work. Returns the next change if it has found one, which is of revision(); otherwise null.
  const Version* Step();

 private:
  struct IsLater {
    bool operator()(const Version* a, const Version* b) const { return a->row_id() > b->row_id(); }
  };

  // Moves to the next change that may be in the range.
  void Advance();
  // Like Advance(), from a change outside the range. Returns the units that this has taken.
  std::uint64_t Skip();
  // Visits a few more keys. Returns true once all are visited.
  bool VisitKeys();
  const Version* Merge();
  void MoveToEarliestHead();
  // Passes the units of meter_ on to work_, and returns them.
  std::uint64_t TakeUnits();

  const History& history_;
  const KeyRange& keys_;
  const std::uint64_t units_max_;
  ChangeIndex& index_;
  Work& work_;
  Work meter_;
  const Version* at_;  // all earlier changes of the range have been returned
  std::uint64_t units_ = 0;

  // Following the history.
  std::uint64_t searched_segment_ = 0;      // the last one that was looked up in the index
  const Version* sorted_last_ = nullptr;    // not null within the sorted part of a segment
  std::vector<Versions::Offset> matching_;  // a heap of the range's changes in that part

  // Merging.
  std::uint64_t wasted_units_ = 0;
  std::uint64_t visit_units_ = 0;
  std::optional<std::string> next_key_;  // to visit; nullopt at first
  // The next change of each visited key. It may lie before at_.
  std::priority_queue<const Version*, std::vector<const Version*>, IsLater> heads_;
  bool is_merging_ = false;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_CHANGE_FINDER_H_
