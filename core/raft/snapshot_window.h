// The parts of a snapshot that are in flight to one follower. With several in flight, the leader's
// read, the link and the follower's disk overlap.
//
// The window opens with one part, because the follower may have more or less than the leader
// assumes. Then it holds as many as were carried in the time that appends aim at
// (core/raft/window.h), so a slow link or disk keeps it at one. Responses are cumulative. One that
// reports a gap empties the window, and the transfer continues where the follower says.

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
  // Followers of all releases queue this number of parts for their disk, and drop further ones.
  static constexpr std::size_t kPartsMax = 4;
  // No further part is read while the bytes in flight reach this limit.
  static constexpr std::uint64_t kBytesMax = 16 << 20;

  struct Part {
    std::uint64_t offset = 0;
    std::uint64_t next = 0;
    std::uint64_t bytes = 0;
    Instant sent;
    std::size_t with_it = 0;  // in flight when it was sent, itself included
  };

  // In the order in which they were sent. Each continues the one before it.
  const std::vector<Part>& parts() const { return parts_; }
  bool empty() const { return parts_.empty(); }
  bool HasRoom() const;

  // The offset that follows the parts in flight, if they are of this snapshot.
  std::optional<std::uint64_t> NextIn(LogPosition last_included) const;

  // A part that does not continue the last one takes the place of all that are in flight.
  void Sent(const SnapshotPart& part, Instant now);

  enum class Response : std::uint8_t {
    kStale = 1,  // nothing has changed
    kStored,     // parts in flight have arrived, and left the window
    kElsewhere,  // the follower needs another part than the next: the window is empty
  };
  // `aim`: the time within which a part should be acknowledged.
  Response Answered(const InstallSnapshotReply& reply, Duration aim, Instant now);

  // Nothing is in flight any more, and the next part goes alone.
  void Clear();

  void TellState(Duration aim, Instant now, StateSink& sink) const;

 private:
  LogPosition last_included_;  // of the last part that was sent
  std::uint64_t next_ = 0;     // after it
  std::vector<Part> parts_;
  std::size_t parts_max_ = 1;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SNAPSHOT_WINDOW_H_
