// The bounded queue of messages to one peer: any thread puts in, whoever writes the stream takes
// batches out. Raft tolerates loss.
//
// Of single messages it prefers what is new: a full queue drops its oldest. Appends and snapshots
// are of use only in sequence: there a full queue refuses what comes, and all after it until its
// owner knows and begins again where the hole is.
//
// Thread-safe. No call waits for anything but the queue's mutex.

#ifndef LOCKSTEP_NET_SHELL_OUTBOX_H_
#define LOCKSTEP_NET_SHELL_OUTBOX_H_

#include <cstdint>
#include <deque>
#include <vector>

#include "core/raft/message.h"
#include "net/shell/mutex.h"

namespace lockstep::net {

class Outbox {
 public:
  struct Limits {
    std::uint64_t messages_max = 4096;
    std::uint64_t bytes_max = 96 << 20;
    // One message is always allowed, in the queue and in a batch.
    std::uint64_t batch_messages_max = 256;
    std::uint64_t batch_bytes_max = 2 << 20;
    // Whether the messages are appends and parts of snapshots.
    bool in_sequence = false;
  };
  struct Stats {
    std::uint64_t queued_messages = 0;
    std::uint64_t queued_bytes = 0;
    std::uint64_t taken = 0;    // since the start
    std::uint64_t dropped = 0;  // since the start
  };

  // REQUIRES: all limits are above 0.
  explicit Outbox(Limits limits);

  // Puts `message`, which takes `bytes`, last. Drops the oldest until the rest is within limits;
  // or, in sequence, refuses it if there is no room, or if something was refused that NoticedLoss()
  // has not told yet. In sequence, entries that wait already are not put in again, and a part of a
  // snapshot takes the place of those that wait, unless it continues them.
  void Push(raft::Message message, std::uint64_t bytes);

  // In sequence: whether something was refused, and half of the room is free again. Says so once.
  [[nodiscard]] bool NoticedLoss();

  // Takes the oldest messages, in order, that fit in a batch. Empty if there are none.
  std::vector<raft::Message> TakeBatch();

  // Drops all but the newest `messages`. For a peer that was not reachable: what waited for it is
  // stale, and must not flood it when it is back.
  void KeepNewest(std::uint64_t messages);

  // The same for messages in sequence: only the newest is kept, and the responses to forwarded commands. Nobody sends
  // these again, and the peer may have asked before this side had connected to it.
  void DropStale();

  // Counts messages as dropped that never came in, or that were taken and not sent.
  void CountDropped(std::uint64_t messages);

  Stats stats() const;

 private:
  struct Waiting {
    raft::Message message;
    std::uint64_t bytes;
  };

  void DropOldest() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropPartsUnlessContinuedBy(const raft::SnapshotPart& part)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Fits(std::uint64_t bytes) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Waits(const raft::Message& message) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Limits limits_;
  mutable Mutex mutex_;
  std::deque<Waiting> queue_ ABSL_GUARDED_BY(mutex_);
  std::uint64_t queued_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t taken_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t dropped_ ABSL_GUARDED_BY(mutex_) = 0;
  bool refuses_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_SHELL_OUTBOX_H_
