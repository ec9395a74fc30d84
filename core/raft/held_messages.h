// Holds back outgoing messages until the term or vote that they promise is durable.

#ifndef LOCKSTEP_CORE_RAFT_HELD_MESSAGES_H_
#define LOCKSTEP_CORE_RAFT_HELD_MESSAGES_H_

#include <cstddef>
#include <deque>
#include <vector>

#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class HeldMessages {
 public:
  explicit HeldMessages(std::size_t max) : max_(max) {}

  std::size_t size() const { return held_.size(); }

  // Holds `message` until the write `until` is durable; `until` must not decrease. To bound memory during a disk stall,
  // the oldest message beyond `max` is dropped, as the network might drop it.
  void Hold(WriteId until, Message message);

  // Appends to `to` the messages that waited for writes up to `persisted`. Drops those from terms before `current`.
  void Release(WriteId persisted, Term current, std::vector<Message>& to);

  // Writes the state for the model checker.
  void Serialize(WriteId persisted, StateSink& sink) const;

 private:
  struct Held {
    WriteId until;
    Message message;
  };
  std::size_t max_;
  std::deque<Held> held_;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_HELD_MESSAGES_H_
