#include "core/raft/log.h"

#include <algorithm>
#include <utility>

namespace lockstep::raft {

ClusterTime Log::last_time() const { return entries_.empty() ? base_time_ : entries_.back().time; }

std::vector<Entry> Log::Slice(Index from, std::uint64_t count_max, std::uint64_t bytes_max) const {
  CORE_ASSERT(from >= first_index());
  std::vector<Entry> slice;
  std::uint64_t bytes = 0;
  for (Index index = from; index <= last_index() && slice.size() < count_max;
       index = index.Next()) {
    const Entry& entry = At(index);
    bytes += entry.payload.size();
    if (!slice.empty() && bytes > bytes_max) {
      break;
    }
    slice.push_back(entry);
  }
  return slice;
}

std::uint64_t Log::CountBefore(Index index, std::uint64_t bytes_max) const {
  if (bytes_ <= bytes_max) {
    return index.value - base_.index.value;
  }
  std::uint64_t count = 0;
  std::uint64_t bytes = 0;
  for (; index > base_.index; index = index.Previous()) {
    bytes += At(index).payload.size();
    if (bytes > bytes_max) {
      break;
    }
    ++count;
  }
  return count;
}

LogPosition Log::LastNotAbove(LogPosition limit) const {
  Index index = std::min(limit.index, last_index());
  while (index > base_.index && At(index).term > limit.term) {
    index = index.Previous();
  }
  return index > base_.index ? LogPosition{index, At(index).term} : base_;
}

void Log::Append(Entry entry) {
  CORE_ASSERT(entry.index == last_index().Next());
  CORE_ASSERT(entry.term >= last().term);
  CORE_ASSERT(entry.time >= last_time());
  bytes_ += entry.payload.size();
  entries_.push_back(std::move(entry));
}

void Log::TruncateFrom(Index index) {
  CORE_ASSERT(index >= first_index());
  CORE_ASSERT(index <= last_index().Next());
  while (last_index() >= index) {
    bytes_ -= entries_.back().payload.size();
    entries_.pop_back();
  }
}

void Log::CompactTo(Index index) {
  CORE_ASSERT(index >= base_.index);
  CORE_ASSERT(index <= last_index());
  while (base_.index < index) {
    const Entry& first = entries_.front();
    base_ = {first.index, first.term};
    base_time_ = first.time;
    bytes_ -= first.payload.size();
    entries_.pop_front();
  }
}

void Log::Reset(LogPosition base, ClusterTime time) {
  base_ = base;
  base_time_ = time;
  entries_.clear();
  bytes_ = 0;
}

void Log::TellState(StateSink& sink) const {
  Tell(base_, sink);
  sink.Number(base_time_.value);
  sink.Number(entries_.size());
  for (const Entry& entry : entries_) {
    Tell(entry, sink);
  }
}

}  // namespace lockstep::raft
