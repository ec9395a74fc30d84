#include "core/raft/spilled_log.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "core/assert.h"

namespace lockstep::raft {

std::deque<SpilledLog::Chunk>::const_iterator SpilledLog::FirstAfter(Index index) const {
  return std::partition_point(chunks_.begin(), chunks_.end(),
                              [index](const Chunk& chunk) { return chunk.last.index <= index; });
}

std::uint64_t SpilledLog::BytesAfter(Index index) const {
  const auto first = FirstAfter(index);
  return first == chunks_.end() ? 0 : next_offset_ - first->offset;
}

LogPosition SpilledLog::LastNotAbove(LogPosition limit) const {
  const auto end =
      std::partition_point(chunks_.begin(), chunks_.end(), [limit](const Chunk& chunk) {
        return chunk.base.index < limit.index && chunk.last.term <= limit.term;
      });
  if (end == chunks_.begin()) {
    return base();
  }
  const LogPosition last = std::prev(end)->last;
  return {std::min(last.index, limit.index), last.term};
}

void SpilledLog::Append(const Log& log, Index after, Index last, std::uint64_t chunk_bytes,
                        std::vector<SpillJob>& jobs) {
  constexpr std::uint64_t kHeaderBytes = 32;  // of an entry on disk, rounded up
  while (after < last) {
    CORE_ASSERT(empty() || chunks_.back().last.index == after);
    SpillWrite write{.chunk = next_number_++, .base = {after, *log.TermAt(after)}, .entries = {}};
    const Term term = log.At(after.Next()).term;
    const std::uint64_t offset = next_offset_;
    do {
      after = after.Next();
      next_offset_ += kHeaderBytes + write.entries.emplace_back(log.At(after)).payload.size();
    } while (after < last && log.At(after.Next()).term == term &&
             next_offset_ - offset < chunk_bytes);
    chunks_.push_back({write.chunk, write.base, {after, term}, offset});
    // A follower that needs the chunk next must not wait for the disk. Otherwise ReadAhead() evicts it.
    Log& kept = in_memory_[write.chunk].emplace(write.base);
    for (const Entry& entry : write.entries) {
      kept.Append(entry);
    }
    jobs.emplace_back(std::move(write));
  }
}

void SpilledLog::DropUpTo(Index index, std::vector<SpillJob>& jobs) {
  if (const auto first = FirstAfter(index); first != chunks_.begin()) {
    chunks_.erase(chunks_.begin(), first);
    const std::uint64_t before = next_number_ - chunks_.size();
    in_memory_.erase(in_memory_.begin(), in_memory_.lower_bound(before));
    jobs.emplace_back(SpillDrop{before});
  }
}

void SpilledLog::ReadAhead(std::span<const Index> positions, std::vector<SpillJob>& jobs) {
  // Reads wait behind checkpoints, so a follower gets at most this many chunks during each.
  constexpr int kChunksAhead = 4;
  std::set<std::uint64_t> wanted;
  for (const Index position : positions) {
    auto chunk = FirstAfter(position);
    for (int i = 0; i < kChunksAhead && chunk != chunks_.end(); ++i, ++chunk) {
      wanted.insert(chunk->number);
      if (in_memory_.try_emplace(chunk->number).second) {
        jobs.emplace_back(SpillRead{chunk->number});
      }
    }
  }
  std::erase_if(in_memory_, [&wanted](const auto& each) {
    return each.second.has_value() && !wanted.contains(each.first);
  });
}

void SpilledLog::Loaded(SpilledChunk loaded, std::vector<SpillJob>& jobs) {
  const auto found = in_memory_.find(loaded.chunk);
  if (found == in_memory_.end()) {
    return;
  }
  const Chunk chunk = chunks_[loaded.chunk - chunks_.front().number];
  if (loaded.entries.empty()) {
    DropUpTo(chunk.last.index, jobs);
    return;
  }
  Log& log = found->second.emplace(chunk.base);
  for (Entry& entry : loaded.entries) {
    log.Append(std::move(entry));
  }
  CORE_ASSERT(log.last() == chunk.last);
}

const Log* SpilledLog::FindAfter(Index index) const {
  const auto chunk = FirstAfter(index);
  const auto found = chunk == chunks_.end() ? in_memory_.end() : in_memory_.find(chunk->number);
  return found == in_memory_.end() || !found->second ? nullptr : &*found->second;
}

}  // namespace lockstep::raft
