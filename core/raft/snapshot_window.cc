#include "core/raft/snapshot_window.h"

#include <algorithm>

namespace lockstep::raft {
namespace {

// Returns the number of chunks carried in `target` at a rate of `chunks` per `took`.
std::size_t ChunksWithin(Duration target, std::size_t chunks, Duration took) {
  const std::int64_t fit =
      target.ns * static_cast<std::int64_t>(chunks) / std::max<std::int64_t>(took.ns, 1);
  return std::clamp<std::size_t>(static_cast<std::size_t>(fit), 1, SnapshotWindow::kChunksMax);
}

}  // namespace

bool SnapshotWindow::CanSend() const {
  std::uint64_t bytes = 0;
  for (const Chunk& chunk : chunks_) {
    bytes += chunk.bytes;
  }
  return empty() || (next_ != 0 && chunks_.size() < chunks_max_ && bytes < kBytesMax);
}

std::optional<std::uint64_t> SnapshotWindow::NextIn(LogPosition last_included) const {
  return !empty() && last_included == last_included_ ? std::optional(next_) : std::nullopt;
}

void SnapshotWindow::Sent(const SnapshotPart& chunk, Instant now) {
  if (chunk.offset == 0 || chunk.offset != next_ || chunk.last_included != last_included_) {
    Clear();
  }
  last_included_ = chunk.last_included;
  next_ = chunk.next;
  chunks_.push_back({.offset = chunk.offset,
                     .next = chunk.next,
                     .bytes = chunk.data.size(),
                     .sent = now,
                     .in_flight = chunks_.size() + 1});
}

SnapshotWindow::Response SnapshotWindow::Acknowledged(const InstallSnapshotReply& reply,
                                                      Duration target, Instant now) {
  const auto acked = std::find_if(chunks_.begin(), chunks_.end(),
                                  [&](const Chunk& chunk) { return chunk.offset == reply.offset; });
  if (reply.last_included != last_included_ || acked == chunks_.end()) {
    return Response::kStale;
  }
  if (acked != chunks_.begin() && reply.next < chunks_.front().offset) {
    // This responds to an earlier transmission. A follower that has lost chunks reports that for the first one.
    return Response::kStale;
  }
  const auto stored = std::find_if(acked, chunks_.end(),
                                   [&](const Chunk& chunk) { return chunk.next == reply.next; });
  if (reply.next == 0 || stored == chunks_.end()) {
    Clear();
    return Response::kOffsetMismatch;
  }
  chunks_max_ = ChunksWithin(target, stored->in_flight, now - stored->sent);
  chunks_.erase(chunks_.begin(), stored + 1);
  return Response::kStored;
}

void SnapshotWindow::Clear() {
  chunks_.clear();
  chunks_max_ = 1;
}

void SnapshotWindow::Serialize(Duration target, Instant now, StateSink& sink) const {
  sink.Number(chunks_max_);
  sink.Number(chunks_.size());
  for (const Chunk& chunk : chunks_) {
    sink.Number(chunk.offset);
    sink.Number(chunk.bytes);
    if (chunk.next != 0) {  // the last chunk gives no latency sample
      sink.Number(chunk.in_flight);
      sink.Number(static_cast<std::uint64_t>(std::min(now - chunk.sent, target * kChunksMax).ns));
    }
  }
}

}  // namespace lockstep::raft
