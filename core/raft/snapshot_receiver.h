// The snapshot that a follower receives: which of its parts are here, which are being stored, and
// whether it is whole and being installed.

#ifndef LOCKSTEP_CORE_RAFT_SNAPSHOT_RECEIVER_H_
#define LOCKSTEP_CORE_RAFT_SNAPSHOT_RECEIVER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "core/raft/message.h"
#include "core/raft/snapshot_window.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class SnapshotReceiver {
 public:
  // `durable`: the parts that were stored before this node started.
  explicit SnapshotReceiver(ReceivedParts durable) : received_(durable) {}

  // Whether a snapshot is whole and its installation under way. No other part is taken meanwhile.
  bool installing() const { return installing_.has_value(); }
  std::optional<LogPosition> installation() const { return installing_; }
  // What is here or on its way to the disk. Index 0: nothing.
  const ReceivedParts& received() const { return received_; }
  // Parts that were taken and are not stored yet.
  std::size_t storing() const { return storing_.size(); }

  enum class Use : std::uint8_t {
    kStore = 1,  // the part is the next one: it is to be stored
    kAnswer,     // it is not: the leader is to be told NextAfter() what is here
    kIgnore,     // it is late, or its response has to wait for the disk (TakeRefused())
  };
  // Takes or refuses a part that the leader of `term` sends. REQUIRES: installing() is false.
  Use Offer(const SnapshotPart& part, Term term);
  // The offset of the part that is needed next of this snapshot.
  std::uint64_t NextAfter(LogPosition last_included) const;

  // The oldest part that is being stored is durable, and returned without its data. That is not
  // told of the last part of a snapshot: it ends with Installed().
  SnapshotPart Stored();
  // Once all that was taken is durable: the latest parts that were refused meanwhile, without their
  // data. Each is to be answered as for kAnswer, so that the leader need not wait for a timeout.
  std::vector<SnapshotPart> TakeRefused();
  // The oldest part that is being stored is worth nothing, or if there is none the installation
  // has failed. Returns which snapshot that was.
  LogPosition Rejected();
  void Installed();

  // Gives up the parts that are here. False if there are none.
  bool Forget();

  void TellState(Term current, StateSink& sink) const;

 private:
  static constexpr std::size_t kStoringMax = SnapshotWindow::kPartsMax;

  Use RefuseLater(const SnapshotPart& part);

  std::optional<LogPosition> installing_;
  ReceivedParts received_;
  Term received_in_;  // the term of the leader that sent the last of them; 0: in an earlier life
  std::deque<SnapshotPart> storing_;   // without their data
  std::vector<SnapshotPart> refused_;  // the same; at most kStoringMax
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_SNAPSHOT_RECEIVER_H_
