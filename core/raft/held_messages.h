// Messages that promise a term or a vote, held back until that is durable.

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

  // Holds `message` until the write with this id is durable. Writes come in their order. A disk
  // that stalls while peers go on asking must not fill the memory: of more than `max` messages the
  // oldest is lost, as any message may be.
  void Hold(WriteId until, Message message);

  // Everything up to `persisted` is durable: adds to `to` what was held for that. What a term
  // before `current` had to say is of no use any more and goes nowhere.
  void Release(WriteId persisted, Term current, std::vector<Message>& to);

  void TellState(WriteId persisted, StateSink& sink) const;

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
