// The entries before a leader's log that it has spilled to disk (SpillJob). All are committed. Memory holds a few words
// for each chunk, and the chunks that followers need next.

#ifndef LOCKSTEP_CORE_RAFT_SPILLED_LOG_H_
#define LOCKSTEP_CORE_RAFT_SPILLED_LOG_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/raft/log.h"
#include "core/raft/message.h"

namespace lockstep::raft {

class SpilledLog {
 public:
  bool empty() const { return chunks_.empty(); }
  // Whether a live follower needs these entries.
  bool is_being_read() const { return !in_memory_.empty(); }
  // The position before the first entry. REQUIRES: !empty().
  LogPosition base() const { return chunks_.front().base; }
  // The size of the chunks that have entries after `index`.
  std::uint64_t BytesAfter(Index index) const;
  std::uint64_t bytes() const { return BytesAfter({}); }
  // As Log::LastNotAbove(). REQUIRES: !empty().
  LogPosition LastNotAbove(LogPosition limit) const;

  // Adds the entries of `log` after `after` and up to `last`, in chunks of about `chunk_bytes`.
  // REQUIRES: they follow the spilled ones, if there are any.
  void Append(const Log& log, Index after, Index last, std::uint64_t chunk_bytes,
              std::vector<SpillJob>& jobs);
  // Drops the chunks without entries after `index`.
  void DropUpTo(Index index, std::vector<SpillJob>& jobs);

  // Reads the next few chunks after each of `positions`, and evicts all others from memory.
  void ReadAhead(std::span<const Index> positions, std::vector<SpillJob>& jobs);
  // A lost chunk is dropped, and so are those before it.
  void Loaded(SpilledChunk loaded, std::vector<SpillJob>& jobs);
  // Returns the chunk with the entry after `index`, or null if that is not in memory.
  const Log* FindAfter(Index index) const;

 private:
  // Its entries have one term.
  struct Chunk {
    std::uint64_t number = 0;
    LogPosition base;
    LogPosition last;
    std::uint64_t offset = 0;  // the size of all earlier chunks
  };

  std::deque<Chunk>::const_iterator FirstAfter(Index index) const;

  std::deque<Chunk> chunks_;
  std::uint64_t next_number_ = 0;
  std::uint64_t next_offset_ = 0;
  std::map<std::uint64_t, std::optional<Log>> in_memory_;  // nullopt while it is being read
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SPILLED_LOG_H_
