#include "core/raft/snapshot_receiver.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"

namespace lockstep::raft {

SnapshotReceiver::Use SnapshotReceiver::Offer(const SnapshotPart& part, Term term) {
  if (part.last_included != received_.last_included && received_in_ == term &&
      part.last_included.index < received_.last_included.index) {
    return Use::kIgnore;  // late: this leader has gone on to a newer snapshot
  }
  if (part.offset != NextAfter(part.last_included)) {
    // Sent again, after a gap, or by a leader that does not know what is here. A response reports
    // only what is durable.
    const bool is_storing = std::any_of(
        storing_.begin(), storing_.end(),
        [&](const SnapshotPart& each) { return each.last_included == part.last_included; });
    return is_storing ? RefuseLater(part) : Use::kAnswer;
  }
  if (part.next == 0) {
    installing_ = part.last_included;
    refused_.clear();
    return Use::kStore;
  }
  if (storing_.size() == kStoringMax) {
    return RefuseLater(part);
  }
  received_ = {part.last_included, part.next};
  received_in_ = term;
  storing_.push_back({part.last_included, part.offset, part.next, {}});
  return Use::kStore;
}

SnapshotReceiver::Use SnapshotReceiver::RefuseLater(const SnapshotPart& part) {
  if (refused_.size() == kStoringMax) {
    refused_.erase(refused_.begin());
  }
  refused_.push_back({part.last_included, part.offset, part.next, {}});
  return Use::kIgnore;
}

std::vector<SnapshotPart> SnapshotReceiver::TakeRefused() {
  return storing_.empty() ? std::exchange(refused_, {}) : std::vector<SnapshotPart>();
}

std::uint64_t SnapshotReceiver::NextAfter(LogPosition last_included) const {
  return last_included == received_.last_included ? received_.next : 0;
}

SnapshotPart SnapshotReceiver::Stored() {
  CORE_ASSERT(!storing_.empty());
  SnapshotPart part = std::move(storing_.front());
  storing_.pop_front();
  return part;
}

LogPosition SnapshotReceiver::Rejected() {
  refused_.clear();
  // They are reported in the order in which they were taken, the last of a snapshot last.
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

bool SnapshotReceiver::Forget() { return std::exchange(received_, {}) != ReceivedParts(); }

void SnapshotReceiver::TellState(Term current, StateSink& sink) const {
  sink.Number(installing_.has_value() ? 1 : 0);
  if (installing_) {
    Tell(*installing_, sink);
  }
  Tell(received_.last_included, sink);
  sink.Number(received_.next);
  sink.Number(received_in_ == current ? 1 : 0);
  sink.Number(storing_.size());
  for (const SnapshotPart& part : storing_) {
    Tell(part.last_included, sink);
    sink.Number(part.offset);
    sink.Number(part.next);
  }
  sink.Number(refused_.size());
  for (const SnapshotPart& part : refused_) {
    Tell(part.last_included, sink);
    sink.Number(part.offset);
  }
}

}  // namespace lockstep::raft
