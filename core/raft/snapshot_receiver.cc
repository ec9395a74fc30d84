#include "core/raft/snapshot_receiver.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"

namespace lockstep::raft {

SnapshotReceiver::Action SnapshotReceiver::Offer(const SnapshotPart& chunk, Term term) {
  if (chunk.last_included != received_.last_included && received_in_ == term &&
      chunk.last_included.index < received_.last_included.index) {
    return Action::kIgnore;  // stale: this leader has begun a newer snapshot
  }
  if (chunk.offset != NextAfter(chunk.last_included)) {
    // The chunk is a duplicate, follows a gap, or comes from a leader that does not know this node's offset. A response
    // reports only durable chunks.
    const bool is_storing = std::any_of(
        storing_.begin(), storing_.end(),
        [&](const SnapshotPart& each) { return each.last_included == chunk.last_included; });
    return is_storing ? RefuseLater(chunk) : Action::kRespond;
  }
  if (chunk.next == 0) {
    installing_ = chunk.last_included;
    refused_.clear();
    return Action::kStore;
  }
  if (storing_.size() == kStoringMax) {
    return RefuseLater(chunk);
  }
  received_ = {chunk.last_included, chunk.next};
  received_in_ = term;
  storing_.push_back({chunk.last_included, chunk.offset, chunk.next, {}});
  return Action::kStore;
}

SnapshotReceiver::Action SnapshotReceiver::RefuseLater(const SnapshotPart& chunk) {
  if (refused_.size() == kStoringMax) {
    refused_.erase(refused_.begin());
  }
  refused_.push_back({chunk.last_included, chunk.offset, chunk.next, {}});
  return Action::kIgnore;
}

std::vector<SnapshotPart> SnapshotReceiver::TakeRefused() {
  return storing_.empty() ? std::exchange(refused_, {}) : std::vector<SnapshotPart>();
}

std::uint64_t SnapshotReceiver::NextAfter(LogPosition last_included) const {
  return last_included == received_.last_included ? received_.next : 0;
}

SnapshotPart SnapshotReceiver::Stored() {
  CORE_ASSERT(!storing_.empty());
  SnapshotPart chunk = std::move(storing_.front());
  storing_.pop_front();
  return chunk;
}

LogPosition SnapshotReceiver::Rejected() {
  refused_.clear();
  // Storage reports on chunks in the order of their acceptance, so the installation comes last.
  if (!storing_.empty()) {
    return Stored().last_included;
  }
  CORE_ASSERT(installing_.has_value());
  return *std::exchange(installing_, std::nullopt);
}

void SnapshotReceiver::Installed() {
  installing_.reset();
  received_ = {};
}

bool SnapshotReceiver::Discard() { return std::exchange(received_, {}) != ReceivedParts(); }

void SnapshotReceiver::Serialize(Term current, StateSink& sink) const {
  sink.Number(installing_.has_value() ? 1 : 0);
  if (installing_) {
    Tell(*installing_, sink);
  }
  Tell(received_.last_included, sink);
  sink.Number(received_.next);
  sink.Number(received_in_ == current ? 1 : 0);
  sink.Number(storing_.size());
  for (const SnapshotPart& chunk : storing_) {
    Tell(chunk.last_included, sink);
    sink.Number(chunk.offset);
    sink.Number(chunk.next);
  }
  sink.Number(refused_.size());
  for (const SnapshotPart& chunk : refused_) {
    Tell(chunk.last_included, sink);
    sink.Number(chunk.offset);
  }
}

}  // namespace lockstep::raft
