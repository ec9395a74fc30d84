#include "sim/oracles/bounds.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

void Check(NodeId node, const char* what, std::uint64_t is, std::uint64_t max) {
  if (is > max) {
    throw Violation(
        "resource bounds",
        absl::StrCat("node ", node.value, " has ", is, " ", what, ", but the limit is ", max),
        {{.kind = Evidence::Kind::kSent, .node = node}});
  }
}

// What the leader has appended in its term and not committed. A command of any size is admitted if
// it is the only one.
void CheckUncommitted(NodeId id, const raft::Node& node, std::uint64_t bytes_max) {
  std::uint64_t bytes = 0;
  std::uint64_t commands = 0;
  for (Index index = node.commit_index().Next(); index <= node.log().last_index();
       index = index.Next()) {
    const raft::Entry& entry = node.log().At(index);
    if (entry.term == node.current_term() && entry.kind == raft::EntryKind::kCommand) {
      bytes += entry.payload.size();
      ++commands;
    }
  }
  if (commands > 1) {
    Check(id, "bytes of uncommitted commands", bytes, bytes_max);
  }
}

// What the checkpoint covers is only kept for followers: for those that lag a little, and for those
// that are sent a snapshot.
void CheckCovered(NodeId id, const raft::Config& config, const raft::Node& node, Index checkpoint) {
  Index base = node.log().base().index;
  // The no-ops with which a log begins may stay: they show that its cluster is new.
  while (node.log().base().index == Index() && base < checkpoint &&
         base < node.log().last_index() &&
         node.log().At(base.Next()).kind == raft::EntryKind::kNoOp) {
    base = base.Next();
  }
  const std::uint64_t covered = checkpoint > base ? checkpoint.value - base.value : 0;
  if (covered <= config.entries_retained || node.keeps_log_after() != node.log().base().index) {
    return Check(id, "log entries that its checkpoint already covers", covered,
                 config.entries_retained);
  }
  std::uint64_t bytes = 0;
  for (Index index = base.Next(); index <= checkpoint; index = index.Next()) {
    bytes += node.log().At(index).payload.size();
  }
  Check(id, "bytes of log retained only for snapshot recipients", bytes, node.log_bytes_max());
}

}  // namespace

void CheckBounds(NodeId id, const ReplicaConfig& config, const Replica& replica, Index checkpoint,
                 bool storing_state) {
  const raft::Node& node = replica.node();
  Check(id, "pending requests", replica.pending_requests(), config.limits.pending_requests_max);
  Check(id, "snapshot chunks waiting to be stored", node.parts_storing(), 4);
  if (node.role() == Role::kLeader) {
    for (const auto& [member, standing] : node.membership().membership.members) {
      if (const raft::Progress* progress = node.progress(member); progress != nullptr) {
        Check(id, "appends in flight to one follower", progress->in_flight(),
              config.raft.appends_in_flight_max);
      }
    }
    CheckUncommitted(id, node, config.raft.uncommitted_bytes_max);
  }
  if (storing_state) {
    return;
  }
  CheckCovered(id, config.raft, node, checkpoint);
  if (replica.machine().is_applying()) {
    return;  // sim/rules/bounded_work.cc checks that one begins after this entry
  }
  if (node.leader() == NodeId()) {
    return;  // a start after a clean stop applies entries, and leaves their checkpoint to the first input
  }
  const Index applied = replica.machine().applied_index();
  Check(id, "entries applied since its last checkpoint with no checkpoint in progress",
        applied > checkpoint ? applied.value - checkpoint.value : 0, config.checkpoint_entries);
}

}  // namespace lockstep::sim
