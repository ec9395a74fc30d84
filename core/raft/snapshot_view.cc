#include "core/raft/snapshot_view.h"

#include <algorithm>
#include <limits>

#include "core/assert.h"

namespace lockstep::raft {

void SnapshotView::Open(Index covered) {
  view_ = View{.number = ++last_number_, .position = {}, .keeps_log_after = covered, .used = {}};
}

bool SnapshotView::ChunkRead(const SnapshotPart& chunk) {
  if (view_->position) {
    return false;
  }
  CORE_ASSERT(chunk.last_included.index >= view_->keeps_log_after);
  view_->position = chunk.last_included;
  view_->keeps_log_after = chunk.last_included.index;
  return true;
}

void SnapshotView::ChunkSent(const SnapshotPart& chunk) {
  if (chunk.offset >= view_->sent_to) {
    view_->bytes_sent += chunk.data.size();
    view_->sent_to = chunk.next == 0 ? std::numeric_limits<std::uint64_t>::max() : chunk.next;
  }
}

void SnapshotView::Serialize(Instant now, Duration kept, StateSink& sink) const {
  sink.Number(view_.has_value() ? 1 : 0);
  if (view_) {
    Tell(view_->position.value_or(LogPosition()), sink);
    sink.Number(view_->keeps_log_after.value);
    sink.Number(view_->bytes_sent);
    sink.Number(view_->sent_to);
    sink.Number(static_cast<std::uint64_t>(std::min(now - view_->used, kept).ns));
  }
}

}  // namespace lockstep::raft
