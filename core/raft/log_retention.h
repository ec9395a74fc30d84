// Decides how far the Raft log is compacted after a checkpoint of the state machine.
//
// The log keeps three groups of checkpointed entries: the last Config::entries_retained, up to entries_retained_bytes;
// those that a live follower lacks; and those that follow a snapshot in flight. While disk space is short, it keeps
// only those of the first group that a live follower lacks.
//
// What a follower needs beyond that is spilled to disk, until a snapshot would be much smaller. The entries that follow
// a snapshot in flight are limited only by the disk, or else the transfer would start over.

#ifndef LOCKSTEP_CORE_RAFT_LOG_RETENTION_H_
#define LOCKSTEP_CORE_RAFT_LOG_RETENTION_H_

#include <cstdint>
#include <limits>

#include "core/raft/snapshot_sender.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

class LogRetention {
 public:
  // `covered` is the last index of the latest checkpoint or installed snapshot.
  explicit LogRetention(Index covered) : covered_(covered) {}

  Index covered() const { return covered_; }
  void set_covered(Index index) { covered_ = index; }
  bool saves_space() const { return save_space_; }
  void set_saves_space(bool save_space) { save_space_ = save_space; }
  void SetSpillSpace(std::uint64_t disk_bytes, std::uint64_t data_bytes) {
    spill_disk_bytes_ = disk_bytes;
    data_bytes_ = data_bytes;
  }

  struct Decision {
    Index compact_to;   // may be the log's base
    Index spill_after;  // the entries from here to `compact_to` stay on disk
    // Set if the entries after the snapshot are not kept, which makes it useless.
    bool closes_view = false;
  };
  // `view` is the snapshot that `node` sends to followers, if it is open. Unless it `retains`, the log keeps no
  // checkpointed entries.
  Decision Decide(const Node& node, const SnapshotSender& view, bool retains);
  // Whether the last decision kept entries for a follower, and should be made again later.
  bool defers_compaction() const { return defers_compaction_; }

 private:
  // Returns Decision::spill_after for a leader that compacts its log up to `to`.
  Index SpillAfter(const Node& node, const SnapshotSender& view, Index to);

  Index covered_;
  bool save_space_ = false;
  bool defers_compaction_ = false;
  std::uint64_t spill_disk_bytes_ = std::numeric_limits<std::uint64_t>::max();
  std::uint64_t data_bytes_ = 0;
  std::uint64_t transfer_bytes_ = 0;  // the most that was spilled for a snapshot's receiver
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_LOG_RETENTION_H_
