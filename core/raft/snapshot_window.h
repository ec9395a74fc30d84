// Flow control for the snapshot chunks (SnapshotPart) sent to one follower. With several in flight, the leader's read,
// the link and the follower's disk overlap.
//
// The window opens with one chunk, because the follower may have more or less than the leader assumes. Then it holds as
// many as are carried in the target latency of appends (core/raft/window.h), so a slow link or disk keeps it at one.
// Responses are cumulative. One that reports a gap empties the window, and the transfer resumes at its offset.

#ifndef LOCKSTEP_CORE_RAFT_SNAPSHOT_WINDOW_H_
#define LOCKSTEP_CORE_RAFT_SNAPSHOT_WINDOW_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class SnapshotWindow {
 public:
  // Followers of all releases queue this number of chunks for their disk, and drop further ones.
  static constexpr std::size_t kChunksMax = 4;
  // No further chunk is read while the bytes in flight reach this limit.
  static constexpr std::uint64_t kBytesMax = 16 << 20;

  struct Chunk {
    std::uint64_t offset = 0;
    std::uint64_t next = 0;  // the offset of the following chunk; 0 after the last
    std::uint64_t bytes = 0;
    Instant sent;
    std::size_t in_flight = 0;  // chunks in flight when it was sent, including itself
  };

  // The chunks in flight, contiguous and oldest first.
  const std::vector<Chunk>& chunks() const { return chunks_; }
  bool empty() const { return chunks_.empty(); }
  bool CanSend() const;

  // Returns the offset after the chunks in flight, if they belong to this snapshot.
  std::optional<std::uint64_t> NextIn(LogPosition last_included) const;

  // A chunk that does not continue the last one replaces all chunks in flight.
  void Sent(const SnapshotPart& chunk, Instant now);

  enum class Response : std::uint8_t {
    kStale = 1,       // nothing has changed
    kStored,          // chunks have arrived, and left the window
    kOffsetMismatch,  // the follower needs a different offset; the window is now empty
  };
  // `target` is the time within which a chunk should be acknowledged.
  Response Acknowledged(const InstallSnapshotReply& reply, Duration target, Instant now);

  // Treats all chunks in flight as lost, and shrinks the window to one.
  void Clear();

  // Writes the state for the model checker.
  void Serialize(Duration target, Instant now, StateSink& sink) const;

 private:
  LogPosition last_included_;  // the snapshot of the last chunk sent
  std::uint64_t next_ = 0;     // the offset after that chunk
  std::vector<Chunk> chunks_;
  std::size_t chunks_max_ = 1;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SNAPSHOT_WINDOW_H_
