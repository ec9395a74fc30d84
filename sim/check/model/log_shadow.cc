#include "sim/check/model/log_shadow.h"

#include "core/assert.h"
#include "sim/base/fail.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

std::string Words(raft::LogPosition position) {
  return Sentence("(index ", position.index, ", term ", position.term, ")");
}

std::string Words(const raft::HardState& state) {
  return Sentence("(term ", state.current_term, ", vote for ", state.voted_for, ")");
}

// A shared payload would stay in the heap of its node.
raft::Entry WithOwnPayload(raft::Entry entry) {
  entry.payload = Bytes::Copy(entry.payload);
  return entry;
}

}  // namespace

std::uint64_t HashOf(const raft::Entry& entry) {
  Fingerprint fingerprint;
  fingerprint.Add(entry.time.value);
  fingerprint.Add(static_cast<std::uint64_t>(entry.kind));
  fingerprint.Add(entry.payload.view());
  return fingerprint.low();
}

LogShadow::LogShadow(const raft::DurableState& state)
    : hard_state_(state.hard_state), base_(state.base) {
  for (const raft::Entry& entry : state.entries) {
    entries_.push_back({WithOwnPayload(entry), HashOf(entry)});
  }
}

void LogShadow::Apply(const raft::Write& write) {
  if (write.hard_state.has_value()) {
    hard_state_ = *write.hard_state;
  }
  if (write.reset_to.has_value()) {
    entries_.clear();
    base_ = *write.reset_to;
  }
  if (!write.entries.empty()) {
    const Index first = write.entries.front().index;
    CORE_ASSERT(first > base_.index);
    CORE_ASSERT(first <= last_index().Next());
    while (last_index() >= first) {
      entries_.pop_back();
    }
    for (const raft::Entry& entry : write.entries) {
      CORE_ASSERT(entry.index == last_index().Next());
      entries_.push_back({WithOwnPayload(entry), HashOf(entry)});
    }
  }
  if (write.compact_to.has_value()) {
    CORE_ASSERT(TermAt(write.compact_to->index) == write.compact_to->term);
    while (base_.index < write.compact_to->index) {
      base_ = {entries_.front().entry.index, entries_.front().entry.term};
      entries_.pop_front();
    }
  }
}

std::string LogShadow::DifferenceFrom(const raft::DurableState& state) const {
  if (state.hard_state != hard_state_) {
    return "hard state " + Words(state.hard_state) + " instead of " + Words(hard_state_);
  }
  if (state.base != base_) {
    return "base " + Words(state.base) + " instead of " + Words(base_);
  }
  if (state.entries.size() != entries_.size()) {
    return Sentence(state.entries.size(), " entries instead of ", entries_.size());
  }
  for (std::size_t i = 0; i < entries_.size(); ++i) {
    if (state.entries[i] != entries_[i].entry) {
      return Sentence("another entry at index ", entries_[i].entry.index);
    }
  }
  return "";
}

}  // namespace lockstep::sim
