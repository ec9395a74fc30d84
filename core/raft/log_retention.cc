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

}  // namespace

LogRetention::Decision LogRetention::Decide(const Node& node, const SnapshotSender& view) {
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
      } else {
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
  bool closes_view = false;
  if (view.is_open() && view.keeps_log_after() < to) {
    // A follower needs that log until it has caught up, and a silent one only to resume its transfer.
    const auto needs_log = [&](const auto& each) {
      const Progress& progress = each.second;
      return progress.match_index() < to &&
             (node.IsLive(each.first) || progress.state() == Progress::State::kSnapshot ||
              progress.match_index() >= view.keeps_log_after() ||
              (view.position() && progress.received().last_included == *view.position()));
    };
    keeps_for_snapshot &= is_leader && std::ranges::any_of(node.peers(), needs_log);
    if (keeps_for_snapshot) {
      to = view.keeps_log_after();
      defers_compaction_ = true;
    } else {
      closes_view = true;
    }
  }
  // Only the log shows that a cluster whose members agreed on their first configuration is still new.
  const MembershipAt& committed = node.committed_membership();
  const Member* self = committed.membership.Find(node.config().id);
  if (committed.index == Index() && self != nullptr && self->incarnation != Incarnation() &&
      HoldsOnlyNoOps(node.log(), to)) {
    to = {};
  }
  return {to, closes_view};
}

}  // namespace lockstep::raft
