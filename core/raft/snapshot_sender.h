// Schedules the snapshot chunks (SnapshotPart) that a leader sends, within a rate limit. All followers share one read
// view of the state. While it is open, the log after it is kept, so that snapshot and log leave no gap.

#ifndef LOCKSTEP_CORE_RAFT_SNAPSHOT_SENDER_H_
#define LOCKSTEP_CORE_RAFT_SNAPSHOT_SENDER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/raft/message.h"
#include "core/raft/progress.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

// `node` is the owner, which sends the messages.
class SnapshotSender {
 public:
  void BecameLeader() { next_chunk_ = {}; }

  // Appends to `wanted` the chunks that `peers` need next. If no view is open, opens one, whose snapshot will include
  // at least the entries up to `covered`.
  void RequestChunks(const Node& node, Index covered, std::map<NodeId, Progress>& peers,
                     std::vector<PartWanted>& wanted);
  // Returns when a leader can next request a chunk, or must close the view.
  Instant NextDeadline(const Node& node) const;
  Instant next_chunk() const { return next_chunk_; }

  bool is_open() const { return view_.has_value(); }
  bool IsOpen(std::uint64_t view) const { return view_ && view_->number == view; }
  Instant ExpiresAt(Duration kept) const { return view_ ? view_->used + kept : Instant::Never(); }
  void Close() { view_.reset(); }
  void Rejected(NodeId peer, LogPosition snapshot);

  // The next six functions require is_open().

  // Whether each follower that was sent this snapshot has left the cluster, has rejected it, or has caught up with it and
  // with `covered`. After a rejection, only live followers count: its retries must not keep an outdated snapshot open.
  bool IsDelivered(const Node& node, Index covered) const;
  // Whether the follower is a receiver that has not rejected the snapshot.
  bool IsSentTo(NodeId peer) const {
    return view_->receivers.contains(peer) && !view_->rejected_by.contains(peer);
  }
  // The snapshot's last included entry, known once a chunk has been read.
  const std::optional<LogPosition>& position() const { return view_->position; }
  // The entries after this index must stay in the log.
  Index keeps_log_after() const { return view_->keeps_log_after; }
  // Returns true for the first chunk read, which sets position() and keeps_log_after().
  bool ChunkRead(const SnapshotPart& chunk);
  void ChunkSent(const Node& node, const SnapshotPart& chunk);

  // The size of the chunks sent, each counted once; 0 if no view is open.
  std::uint64_t bytes_sent() const { return view_ ? view_->bytes_sent : 0; }

  // Writes the state for the model checker. A view stays open for `kept` after its last use.
  void Serialize(Instant now, Duration kept, StateSink& sink) const;

 private:
  struct View {
    std::uint64_t number = 0;
    std::optional<LogPosition> position;
    Index keeps_log_after;
    Instant used;  // the last use, or the next scheduled one
    std::uint64_t bytes_sent = 0;
    std::uint64_t sent_to = 0;  // the offset after the chunks sent
    std::set<NodeId> receivers = {};
    std::set<NodeId> rejected_by = {};
  };
  std::optional<View> view_;
  std::uint64_t last_number_ = 0;
  Instant next_chunk_;  // no chunk is read earlier, for any follower
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SNAPSHOT_SENDER_H_
