#include "core/kv/mvcc/change_finder.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace lockstep::kv {

ChangeFinder::ChangeFinder(const History& history, const KeyRange& keys, Revision first,
                           std::uint64_t units_max, ChangeIndex* index, Work* work)
    : history_(history),
      keys_(keys),
      units_max_(units_max),
      index_(*index),
      work_(*work),
      meter_(history),
      at_(first <= work->revision() ? history.ChangeFrom({first, 0}) : nullptr) {}

const Version* ChangeFinder::Step() {
  work_.CountItem();
  ++units_;
  if (is_merging_) return Merge();
  if (const Version* const change = at_; IsInRange(change->key->key(), keys_)) {
    Advance();
    return change;
  }
  if (visit_units_ <= wasted_units_ && VisitKeys()) {
    is_merging_ = true;
    MoveToEarliestHead();
  } else {
    const std::uint64_t units = Skip();
    units_ += units;
    wasted_units_ += 1 + units;
  }
  return nullptr;
}

std::uint64_t ChangeFinder::TakeUnits() {
  const std::uint64_t units = meter_.TakeEffort().units;
  work_.Spend(units);
  return units;
}

// ---- Following the history

void ChangeFinder::Advance() {
  if (matching_.empty()) {
    at_ = Versions::Next(sorted_last_ == nullptr ? at_ : std::exchange(sorted_last_, nullptr));
    return;
  }
  std::ranges::pop_heap(matching_, std::greater());
  at_ = Versions::AtOffset(at_, matching_.back());
  matching_.pop_back();
}

// One lookup for each segment is enough: a sorted part grows more slowly than a scan moves.
std::uint64_t ChangeFinder::Skip() {
  if (const std::uint64_t segment = Versions::SegmentNumber(at_);
      std::exchange(searched_segment_, segment) != segment) {
    sorted_last_ = index_.Find(*at_, keys_, &matching_, meter_);
    std::ranges::make_heap(matching_, std::greater());
  }
  if (sorted_last_ == nullptr) index_.Scanned(history_, *at_, meter_);
  Advance();
  return TakeUnits();
}

// ---- Merging

bool ChangeFinder::VisitKeys() {
  if (!next_key_ && history_.CountWithDeleted(keys_) > units_max_) {
    visit_units_ = kUnlimited;  // the caller would stop before the last key
    return false;
  }
  // An iterator does not survive a change of the keys, so each call searches again, and then visits several.
  constexpr std::uint64_t kUnitsPerCall = 16;
  const std::uint64_t units_end = visit_units_ + kUnitsPerCall;
  for (auto at = history_.KeysFrom(next_key_ ? *next_key_ : keys_.key);
       !at.AtEnd() && IsInRange(at.entry()->key(), keys_); at.Next()) {
    if (visit_units_ >= units_end) {
      next_key_ = at.entry()->key();
      return false;
    }
    meter_.Spend(1);
    if (const Version* const head = history_.OldestFrom(*at.entry()->newest, revision(), meter_)) {
      heads_.push(head);
    }
    visit_units_ += TakeUnits();
  }
  return true;
}

// Changes before at_ were returned while the keys were being visited.
const Version* ChangeFinder::Merge() {
  const Version* const change = heads_.top();
  heads_.pop();
  if (change->newer != nullptr) heads_.push(change->newer);
  const bool is_next = change == at_;
  MoveToEarliestHead();
  return is_next ? change : nullptr;
}

void ChangeFinder::MoveToEarliestHead() {
  if (heads_.empty()) {
    at_ = nullptr;
  } else if (IsLater()(heads_.top(), at_)) {
    at_ = heads_.top();
  }
}

}  // namespace lockstep::kv
