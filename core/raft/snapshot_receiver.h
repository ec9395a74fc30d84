// Tracks the snapshot that a follower receives: which chunks (SnapshotPart) have arrived, which are being written, and
// whether the snapshot is complete and being installed.

#ifndef LOCKSTEP_CORE_RAFT_SNAPSHOT_RECEIVER_H_
#define LOCKSTEP_CORE_RAFT_SNAPSHOT_RECEIVER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/raft/window.h"
#include "core/types.h"

namespace lockstep::raft {

class SnapshotReceiver {
 public:
  // `durable` describes the chunks that were stored before this node started.
  explicit SnapshotReceiver(ReceivedParts durable) : received_(durable) {}

  // Whether a complete snapshot is being installed. No chunk is accepted meanwhile.
  bool installing() const { return installing_.has_value(); }
  std::optional<LogPosition> installation() const { return installing_; }
  // The accepted chunks, durable or not. Index 0 means none.
  const ReceivedParts& received() const { return received_; }
  // The number of accepted chunks that are not yet durable.
  std::size_t storing() const { return storing_.size(); }

  enum class Action : std::uint8_t {
    kStore = 1,  // this is the next chunk: store it
    kRespond,    // the chunk is out of order: respond with NextAfter()
    kIgnore,     // the chunk is stale, or its response waits for the disk (TakeRefused())
  };
  // Accepts or refuses a chunk from the leader of `term`. REQUIRES: installing() is false.
  Action Offer(const SnapshotPart& chunk, Term term);
  // Returns the offset of the next chunk needed of this snapshot.
  std::uint64_t NextAfter(LogPosition last_included) const;

  // Marks the oldest pending chunk as durable, and returns it without its data. For the last chunk of a snapshot, call
  // Installed() instead.
  SnapshotPart Stored();
  // Once all accepted chunks are durable, returns the latest chunks that were refused meanwhile, without their data.
  // The caller responds to each as for kRespond, so that the leader need not wait for a timeout.
  std::vector<SnapshotPart> TakeRefused();
  // Records the failure of the oldest pending chunk, or of the installation if none is pending. Returns its snapshot.
  LogPosition Rejected();
  void Installed();

  // Discards the received chunks. Returns false if there are none.
  bool Discard();

  // Writes the state for the model checker.
  void Serialize(Term current, StateSink& sink) const;

 private:
  static constexpr std::size_t kStoringMax = SnapshotWindow::kChunksMax;

  Action RefuseLater(const SnapshotPart& chunk);

  std::optional<LogPosition> installing_;
  ReceivedParts received_;
  Term received_in_;  // the term in which the last chunk arrived; 0: before a restart
  std::deque<SnapshotPart> storing_;   // without their data
  std::vector<SnapshotPart> refused_;  // without their data; at most kStoringMax
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SNAPSHOT_RECEIVER_H_
