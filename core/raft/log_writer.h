// Batches a node's changes to its log and hard state (term and vote) into writes, and tracks them until they are
// durable. Holds back outgoing messages until the hard state that they promise is durable.

#ifndef LOCKSTEP_CORE_RAFT_LOG_WRITER_H_
#define LOCKSTEP_CORE_RAFT_LOG_WRITER_H_

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/raft/durability.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

// Returns "" if `durable` is well-formed and continues a state at index `applied` with `membership`, else an error.
std::string ValidateStoredLog(const DurableState& durable, Index applied,
                              const Membership& membership);

class LogWriter {
 public:
  // The log is durable up to `durable`. At most `held_max` messages are held.
  LogWriter(Index durable, std::size_t held_max) : durability_(durable), held_max_(held_max) {}

  // These functions add a change to the next write.
  void SetHardState(HardState state);
  void Append(const Entry& entry) { Pending().entries.push_back(entry); }
  void TruncateFrom(Index index);  // Append() must follow
  void CompactTo(LogPosition base) { Pending().compact_to = base; }
  void ResetTo(LogPosition snapshot);
  void EraseDropped();

  // Returns the next write, if there are changes. It is in flight from `now` on.
  std::optional<Write> TakeWrite(Instant now);

  struct Completed {
    Instant started;
    bool has_latest_hard_state = false;
  };
  // Records that the writes up to `id` are durable, and returns the oldest one. Call it until it returns nullopt.
  std::optional<Completed> CompleteUpTo(WriteId id);

  const Durability& durability() const { return durability_; }
  bool HardStateIsDurable() const { return hard_state_write_ <= durability_.persisted(); }
  bool is_erasing() const { return erasing_write_ > durability_.persisted(); }
  // Returns when the oldest write in flight will have taken `timeout`, or Never() if there is none.
  Instant OverdueAt(Duration timeout) const {
    return in_flight_.empty() ? Instant::Never() : in_flight_.front().second + timeout;
  }

  // Holds `message` until the current hard state is durable. To bound memory during a disk stall, the oldest message
  // beyond the limit is dropped, as the network might drop it.
  void Hold(Message message);
  // Appends to `to` the messages whose hard state is durable. Drops those from terms before `current`.
  void Release(Term current, std::vector<Message>& to);
  std::size_t held() const { return held_.size(); }

  // Writes the state for the model checker, except durability(). REQUIRES: no change awaits TakeWrite().
  void Serialize(StateSink& sink) const;

 private:
  struct Held {
    WriteId until;
    Message message;
  };

  Write& Pending() { return pending_ ? *pending_ : pending_.emplace(); }

  Durability durability_;
  std::optional<Write> pending_;
  WriteId last_write_;
  WriteId hard_state_write_;                           // may still be pending
  WriteId erasing_write_;                              // the same
  std::deque<std::pair<WriteId, Instant>> in_flight_;  // with their start times
  std::size_t held_max_;
  std::deque<Held> held_;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_LOG_WRITER_H_
