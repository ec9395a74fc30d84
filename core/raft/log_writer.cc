#include "core/raft/log_writer.h"

#include "core/assert.h"
#include "core/base/take.h"

namespace lockstep::raft {

std::string ValidateStoredLog(const DurableState& durable, Index applied,
                              const Membership& membership) {
  if (durable.base.index > applied) {
    return "the log begins after index " + std::to_string(durable.base.index.value) +
           ", but the data only goes up to index " + std::to_string(applied.value);
  }
  if (!membership.members.empty()) {
    if (std::string problem = Validate(membership); !problem.empty()) {
      return "invalid membership: " + problem;
    }
  }
  Index expected = durable.base.index.Next();
  Term term = durable.base.term;
  ClusterTime time;
  for (const Entry& entry : durable.entries) {
    if (entry.index != expected || entry.term < term || entry.time < time) {
      return "the log is not in order at index " + std::to_string(expected.value);
    }
    if (entry.kind == EntryKind::kMembership && !DecodeMembership(entry.payload.view())) {
      return "the log holds an invalid membership at index " + std::to_string(entry.index.value);
    }
    expected = expected.Next();
    term = entry.term;
    time = entry.time;
  }
  if (durable.hard_state.current_term < term) {
    return "the log holds an entry of term " + std::to_string(term.value) +
           ", but the node's stored term is " +
           std::to_string(durable.hard_state.current_term.value);
  }
  return {};
}

void LogWriter::SetHardState(HardState state) {
  Pending().hard_state = state;
  hard_state_write_ = last_write_.Next();
}

void LogWriter::TruncateFrom(Index index) {
  durability_.Truncated(index);
  std::erase_if(Pending().entries, [index](const Entry& entry) { return entry.index >= index; });
}

void LogWriter::ResetTo(LogPosition snapshot) {
  durability_.Reset(snapshot.index);
  Pending().entries.clear();
  Pending().compact_to.reset();
  Pending().reset_to = snapshot;
}

void LogWriter::EraseDropped() {
  Pending().erases_dropped = true;
  erasing_write_ = last_write_.Next();
}

std::optional<Write> LogWriter::TakeWrite(Instant now) {
  if (!pending_) {
    return std::nullopt;
  }
  last_write_ = last_write_.Next();
  pending_->id = last_write_;
  durability_.Started(last_write_,
                      pending_->entries.empty() ? Index() : pending_->entries.back().index);
  in_flight_.emplace_back(last_write_, now);
  return Take(pending_);
}

std::optional<LogWriter::Completed> LogWriter::CompleteUpTo(WriteId id) {
  durability_.Persisted(id);
  if (in_flight_.empty() || in_flight_.front().first > id) {
    return std::nullopt;
  }
  const auto [oldest, started] = in_flight_.front();
  in_flight_.pop_front();
  return Completed{started, oldest == hard_state_write_};
}

void LogWriter::Hold(Message message) {
  if (held_.size() == held_max_) {
    held_.pop_front();
  }
  held_.push_back({hard_state_write_, std::move(message)});
}

void LogWriter::Release(Term current, std::vector<Message>& to) {
  for (; !held_.empty() && held_.front().until <= durability_.persisted(); held_.pop_front()) {
    if (held_.front().message.term == current) {
      to.push_back(std::move(held_.front().message));
    }
  }
}

void LogWriter::Serialize(StateSink& sink) const {
  CORE_ASSERT(!pending_);
  const auto write_relative = [&](WriteId id) {
    const WriteId persisted = durability_.persisted();
    sink.Number(id > persisted ? id.value - persisted.value : 0);
  };
  write_relative(last_write_);
  write_relative(hard_state_write_);
  for (const Held& held : held_) {
    sink.Section(held.message.to);
    write_relative(held.until);
    Tell(held.message, sink);
  }
  sink.Section(NodeId());
}

}  // namespace lockstep::raft
