#include "core/raft/snapshot_sender.h"

#include <algorithm>
#include <limits>

#include "core/assert.h"
#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

Duration TimeFor(std::size_t bytes, std::uint64_t bytes_per_second) {
  constexpr std::uint64_t kSecond = 1'000'000'000;
  constexpr std::uint64_t kBytesMax = std::uint64_t{1} << 32;  // no overflow
  return {static_cast<std::int64_t>(std::min<std::uint64_t>(bytes, kBytesMax) * kSecond /
                                    bytes_per_second)};
}

}  // namespace

void SnapshotSender::RequestChunks(const Node& node, Index covered,
                                   std::map<NodeId, Progress>& peers,
                                   std::vector<PartWanted>& wanted) {
  if (node.now() < next_chunk_) {
    return;
  }
  for (auto& [peer, progress] : peers) {
    if (!progress.may_read_part()) {
      continue;
    }
    const std::uint64_t offset = is_open() && position() ? progress.OffsetIn(*position()) : 0;
    // Before a snapshot starts over: the follower may have caught up with the log meanwhile.
    if (offset == 0 && progress.match_index() >= node.sendable_after()) {
      progress.Lost();
      continue;
    }
    if (!is_open()) {
      view_ = View{.number = ++last_number_, .keeps_log_after = covered};
    }
    view_->used = node.now();
    view_->receivers.insert(peer);
    wanted.push_back({.peer = peer,
                      .view = view_->number,
                      .offset = offset,
                      .bytes_max = node.config().snapshot_part_bytes});
    progress.ReadsPart(offset, node.now());
  }
}

Instant SnapshotSender::NextDeadline(const Node& node) const {
  const bool is_wanted = std::ranges::any_of(
      node.peers(), [](const auto& peer) { return peer.second.may_read_part(); });
  return std::min(ExpiresAt(node.config().snapshot_kept),
                  is_wanted ? next_chunk_ : Instant::Never());
}

bool SnapshotSender::IsDelivered(const Node& node, Index covered) const {
  return position() && std::ranges::all_of(view_->receivers, [&](NodeId id) {
           const auto peer = node.peers().find(id);
           return peer == node.peers().end() || view_->rejected_by.contains(id) ||
                  (!view_->rejected_by.empty() && !node.IsLive(id)) ||
                  (peer->second.state() != Progress::State::kSnapshot &&
                   peer->second.match_index() >= std::max(keeps_log_after(), covered));
         });
}

bool SnapshotSender::ChunkRead(const SnapshotPart& chunk) {
  if (view_->position) {
    return false;
  }
  CORE_ASSERT(chunk.last_included.index >= view_->keeps_log_after);
  view_->position = chunk.last_included;
  view_->keeps_log_after = chunk.last_included.index;
  return true;
}

void SnapshotSender::Rejected(NodeId peer, LogPosition snapshot) {
  if (is_open() && position() == snapshot) {
    view_->rejected_by.insert(peer);
  }
}

void SnapshotSender::ChunkSent(const Node& node, const SnapshotPart& chunk) {
  next_chunk_ = std::max(next_chunk_, node.now()) +
                TimeFor(chunk.data.size(), node.config().snapshot_bytes_per_second);
  view_->used = next_chunk_;
  if (chunk.offset >= view_->sent_to) {
    view_->bytes_sent += chunk.data.size();
    view_->sent_to = chunk.next == 0 ? std::numeric_limits<std::uint64_t>::max() : chunk.next;
  }
}

void SnapshotSender::Serialize(Instant now, Duration kept, StateSink& sink) const {
  sink.Number(view_.has_value() ? 1 : 0);
  if (view_) {
    Tell(view_->position.value_or(LogPosition()), sink);
    sink.Number(view_->keeps_log_after.value);
    sink.Number(view_->bytes_sent);
    sink.Number(view_->sent_to);
    for (const NodeId id : view_->receivers) {
      sink.Section(id);
      sink.Text(view_->rejected_by.contains(id) ? "rejected" : "receiver");
    }
    sink.Section(NodeId());
    sink.Number(static_cast<std::uint64_t>(std::min(now - view_->used, kept).ns));
  }
}

}  // namespace lockstep::raft
