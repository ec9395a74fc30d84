#include "core/raft/held_messages.h"

#include <utility>

namespace lockstep::raft {

void HeldMessages::Hold(WriteId until, Message message) {
  if (held_.size() == max_) {
    held_.pop_front();
  }
  held_.push_back({until, std::move(message)});
}

void HeldMessages::Release(WriteId persisted, Term current, std::vector<Message>& to) {
  for (; !held_.empty() && held_.front().until <= persisted; held_.pop_front()) {
    if (held_.front().message.term == current) {
      to.push_back(std::move(held_.front().message));
    }
  }
}

void HeldMessages::Serialize(WriteId persisted, StateSink& sink) const {
  for (const Held& held : held_) {
    sink.Section(held.message.to);
    sink.Number(held.until > persisted ? held.until.value - persisted.value : 0);
    Tell(held.message, sink);
  }
  sink.Section(NodeId());
}

}  // namespace lockstep::raft
