// Decides how far the Raft log is compacted after a checkpoint of the state machine.
//
// The log keeps three groups of checkpointed entries: the last Config::entries_retained, up to entries_retained_bytes;
// those that a live follower lacks; and those that follow a snapshot in flight. While disk space is short, it keeps
// only those of the first group that a live follower lacks.

#ifndef LOCKSTEP_CORE_RAFT_LOG_RETENTION_H_
#define LOCKSTEP_CORE_RAFT_LOG_RETENTION_H_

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

  struct Decision {
    Index compact_to;  // may be compacted already
    // Set if the entries after the snapshot are not kept, which makes it useless.
    bool closes_view = false;
  };
  // `view` is the snapshot that `node` sends to followers, if it is open.
  Decision Decide(const Node& node, const SnapshotSender& view);
  // Whether the last decision kept entries for a follower, and should be made again later.
  bool defers_compaction() const { return defers_compaction_; }

 private:
  Index covered_;
  bool save_space_ = false;
  bool defers_compaction_ = false;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_LOG_RETENTION_H_
