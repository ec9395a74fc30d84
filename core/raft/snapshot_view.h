// Tracks the read view of the durable state from which a leader sends snapshot chunks (SnapshotPart). All followers
// share one view. While it is open, the log after it is kept, so that there is no gap between snapshot and log.

#ifndef LOCKSTEP_CORE_RAFT_SNAPSHOT_VIEW_H_
#define LOCKSTEP_CORE_RAFT_SNAPSHOT_VIEW_H_

#include <cstdint>
#include <optional>

#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class SnapshotView {
 public:
  bool is_open() const { return view_.has_value(); }

  // Opens a new view. Its snapshot will include at least the entries up to `covered`.
  void Open(Index covered);
  void Close() { view_.reset(); }

  // All functions below require is_open(), except bytes_sent() and Serialize().

  std::uint64_t number() const { return view_->number; }  // distinguishes successive views
  // The snapshot's last included entry, known once a chunk has been read.
  const std::optional<LogPosition>& position() const { return view_->position; }
  // The entries after this index must stay in the log.
  Index keeps_log_after() const { return view_->keeps_log_after; }

  // The time of the last use, or of the next scheduled one. The view expires some time later.
  Instant used() const { return view_->used; }
  void UsedAt(Instant when) { view_->used = when; }

  // Returns true for the first chunk read, which sets position() and keeps_log_after().
  bool ChunkRead(const SnapshotPart& chunk);
  void ChunkSent(const SnapshotPart& chunk);

  // The size of the chunks sent, each counted once; 0 if no view is open.
  std::uint64_t bytes_sent() const { return view_ ? view_->bytes_sent : 0; }

  // Writes the state for the model checker. A view stays open for `kept` after its last use.
  void Serialize(Instant now, Duration kept, StateSink& sink) const;

 private:
  struct View {
    std::uint64_t number = 0;
    std::optional<LogPosition> position;
    Index keeps_log_after;
    Instant used;
    std::uint64_t bytes_sent = 0;
    std::uint64_t sent_to = 0;  // the offset after the chunks sent
  };
  std::optional<View> view_;
  std::uint64_t last_number_ = 0;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SNAPSHOT_VIEW_H_
