#include "core/raft/log_retention.h"

#include <algorithm>
#include <cstdint>

#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// The memory that an entry takes beside its payload.
constexpr std::uint64_t kEntryOverheadBytes = 128;

bool HoldsOnlyNoOps(const Log& log, Index to) {
  for (Index index{1}; index <= to; index = index.Next()) {
    if (index <= log.base().index || log.At(index).kind != EntryKind::kNoOp) {
      return false;
    }
  }
  return true;
}

// A follower needs the log after the snapshot until it has caught up, and a silent one only to resume its transfer.
bool NeedsLogOfView(const Node& node, const SnapshotSender& view, NodeId peer, Index to) {
  const Progress& progress = *node.progress(peer);
  return progress.match_index() < to &&
         (node.IsLive(peer) || progress.state() == Progress::State::kSnapshot ||
          progress.match_index() >= view.keeps_log_after() ||
          (view.position() && progress.received().last_included == *view.position()));
}

// Returns the index after which the follower may need entries. The log of a follower that has acknowledged nothing to
// this leader may end anywhere before the probe.
Index NeedsAfter(const Node& node, const Progress& progress) {
  const bool may_match =
      progress.state() == Progress::State::kProbe && progress.next_index() > node.sendable_after();
  return std::max(progress.match_index(), may_match ? node.sendable_after() : Index());
}

}  // namespace

LogRetention::Decision LogRetention::Decide(const Node& node, const SnapshotSender& view,
                                            bool retains) {
  Index replicated = covered_;  // by all live followers that need no snapshot
  bool sends_snapshot = false;
  const bool is_leader = node.role() == Role::kLeader;
  if (is_leader) {
    for (const auto& [peer, progress] : node.peers()) {
      if (!node.IsLive(peer) || node.IsOutdated(peer)) {
        continue;
      }
      if (progress.state() == Progress::State::kSnapshot) {
        sends_snapshot = true;
      } else if (node.spilled().empty() || progress.match_index() >= node.log().base().index) {
        replicated = std::min(replicated, progress.match_index());
      }
    }
  }
  std::uint64_t retained = std::min(covered_.value, node.config().entries_retained);
  bool keeps_for_snapshot = node.log().bytes() <= node.log_bytes_max();
  if (save_space_) {
    retained = std::min(retained, covered_.value - replicated.value);
    keeps_for_snapshot &= sends_snapshot;
  } else {
    retained =
        std::min(retained, node.log().CountBefore(covered_, node.config().entries_retained_bytes));
  }
  Index to{covered_.value - retained};
  // A busy leader appends entries_retained entries in less time than one slow sync takes. That sync
  // may outlast the retransmission timeout, so a follower that is being probed counts too.
  const std::uint64_t entries = node.log().last_index().value - node.log().base().index.value;
  defers_compaction_ =
      replicated < to && !save_space_ &&
      node.log().bytes() + entries * kEntryOverheadBytes <= node.config().snapshot_log_bytes_max;
  if (defers_compaction_) {
    to = replicated;
  }
  const Index base = node.log().base().index;
  if (view.is_open() && view.keeps_log_after() >= base && view.keeps_log_after() < to &&
      keeps_for_snapshot && is_leader && std::ranges::any_of(node.peers(), [&](const auto& each) {
        return NeedsLogOfView(node, view, each.first, to);
      })) {
    to = view.keeps_log_after();
    defers_compaction_ = true;
  }
  if (!retains) {
    to = covered_;
  }
  // Only the log shows that a cluster whose members agreed on their first configuration is still new.
  const MembershipAt& committed = node.committed_membership();
  const Member* self = committed.membership.Find(node.config().id);
  if (committed.index == Index() && self != nullptr && self->incarnation != Incarnation() &&
      HoldsOnlyNoOps(node.log(), to)) {
    to = {};
  }
  to = std::max(to, base);
  const Index spill_after = is_leader && node.config().spills_log ? SpillAfter(node, view, to) : to;
  defers_compaction_ = defers_compaction_ || spill_after < to;
  transfer_bytes_ = spill_after < to ? transfer_bytes_ : 0;
  // A follower that has installed the snapshot needs only the entries that it lacks.
  return {to, spill_after, view.is_open() && view.keeps_log_after() < spill_after};
}

Index LogRetention::SpillAfter(const Node& node, const SnapshotSender& view, Index to) {
  const std::uint64_t bytes_max = node.config().spill_bytes_max;
  Index spill_after = to;
  for (const auto& [peer, progress] : node.peers()) {
    Index after = NeedsAfter(node, progress);
    const bool is_receiver =
        view.is_open() && view.IsSentTo(peer) && after <= view.keeps_log_after();
    if (is_receiver && after < node.sendable_after()) {
      after = view.keeps_log_after();
    }
    if (after >= to || after < node.sendable_after() || node.IsOutdated(peer)) {
      continue;
    }
    const std::uint64_t bytes = node.spilled().BytesAfter(after);
    transfer_bytes_ = std::max(transfer_bytes_, is_receiver ? bytes : 0);
    if ((is_receiver || node.IsLive(peer) || bytes_max != 0 || transfer_bytes_ != 0) &&
        bytes <= bytes_max + data_bytes_ + transfer_bytes_ &&
        bytes + node.log().bytes() <= spill_disk_bytes_) {
      spill_after = std::min(spill_after, after);
    }
  }
  return spill_after;
}

}  // namespace lockstep::raft
