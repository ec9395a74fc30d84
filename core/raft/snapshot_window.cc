#include "core/raft/snapshot_window.h"

#include <algorithm>

namespace lockstep::raft {
namespace {

// How many parts are carried in `aim`, if `parts` took `took`.
std::size_t PartsWithin(Duration aim, std::size_t parts, Duration took) {
  const std::int64_t fit =
      aim.ns * static_cast<std::int64_t>(parts) / std::max<std::int64_t>(took.ns, 1);
  return std::clamp<std::size_t>(static_cast<std::size_t>(fit), 1, SnapshotWindow::kPartsMax);
}

}  // namespace

bool SnapshotWindow::HasRoom() const {
  std::uint64_t bytes = 0;
  for (const Part& part : parts_) {
    bytes += part.bytes;
  }
  return empty() || (next_ != 0 && parts_.size() < parts_max_ && bytes < kBytesMax);
}

std::optional<std::uint64_t> SnapshotWindow::NextIn(LogPosition last_included) const {
  return !empty() && last_included == last_included_ ? std::optional(next_) : std::nullopt;
}

void SnapshotWindow::Sent(const SnapshotPart& part, Instant now) {
  if (part.offset == 0 || part.offset != next_ || part.last_included != last_included_) {
    Clear();
  }
  last_included_ = part.last_included;
  next_ = part.next;
  parts_.push_back({.offset = part.offset,
                    .next = part.next,
                    .bytes = part.data.size(),
                    .sent = now,
                    .with_it = parts_.size() + 1});
}

SnapshotWindow::Response SnapshotWindow::Answered(const InstallSnapshotReply& reply, Duration aim,
                                                  Instant now) {
  const auto answered = std::find_if(parts_.begin(), parts_.end(),
                                     [&](const Part& part) { return part.offset == reply.offset; });
  if (reply.last_included != last_included_ || answered == parts_.end()) {
    return Response::kStale;
  }
  if (answered != parts_.begin() && reply.next < parts_.front().offset) {
    // To an earlier copy. If the follower has lost parts, its response to the first one says so.
    return Response::kStale;
  }
  const auto stored = std::find_if(answered, parts_.end(),
                                   [&](const Part& part) { return part.next == reply.next; });
  if (reply.next == 0 || stored == parts_.end()) {
    Clear();
    return Response::kElsewhere;
  }
  parts_max_ = PartsWithin(aim, stored->with_it, now - stored->sent);
  parts_.erase(parts_.begin(), stored + 1);
  return Response::kStored;
}

void SnapshotWindow::Clear() {
  parts_.clear();
  parts_max_ = 1;
}

void SnapshotWindow::TellState(Duration aim, Instant now, StateSink& sink) const {
  sink.Number(parts_max_);
  sink.Number(parts_.size());
  for (const Part& part : parts_) {
    sink.Number(part.offset);
    sink.Number(part.bytes);
    if (part.next != 0) {  // the last part measures nothing
      sink.Number(part.with_it);
      sink.Number(static_cast<std::uint64_t>(std::min(now - part.sent, aim * kPartsMax).ns));
    }
  }
}

}  // namespace lockstep::raft
