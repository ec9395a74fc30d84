// A follower's disk is replaced by an earlier copy, as when a virtual machine is restored from its
// snapshot. Raft survives that only at some moments; the fault waits for one.

#include <algorithm>
#include <vector>

#include "core/raft/node.h"
#include "core/types.h"
#include "sim/disk/disk.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/node.h"

namespace lockstep::sim {
namespace {

raft::HardState HardStateOf(const raft::Node& raft) {
  return {raft.current_term(), raft.voted_for()};
}

bool IsIdleFollower(const SimNode& node) {
  return node.running() && !node.paused() && !node.has_foreign_identity() &&
         !node.has_altered_data() && !node.driver().stores_log() &&
         !node.driver().has_pending_effects() && node.replica().node().role() == Role::kFollower;
}

// Whether reverting now loses no vote, and no entry that another member could lack.
bool IsSafeToRevert(const ActiveFault& active) {
  const raft::Node& raft = active.node().replica().node();
  const Index last = raft.log().last_index();
  const auto& members = raft.membership().membership.members;
  return HardStateOf(raft) == active.copy.hard_state && raft.commit_index() == last &&
         last > active.copy.last_index && raft.membership().index <= active.copy.last_index &&
         std::all_of(members.begin(), members.end(), [&](const auto& member) {
           return active.targets.judge.Holds(member.first, raft.log().last());
         });
}

void RevertWhenHarmless(ActiveFault& active) {
  SimNode& node = active.node();
  if (IsIdleFollower(node)) {
    const raft::Node& raft = node.replica().node();
    if (active.copy.disk == nullptr && raft.commit_index() == raft.log().last_index()) {
      active.copy = {node.disk().Clone(), node.restart_count(), HardStateOf(raft),
                     raft.log().last_index()};
    } else if (active.copy.disk != nullptr && node.restart_count() == active.copy.restart_count &&
               IsSafeToRevert(active)) {
      active.Crash();
      node.disk().RevertTo(*active.copy.disk);
      active.targets.probes.Count(Probe::kDiskReverted);
      return;
    }
  }
  active.TickAfter(Microseconds(active.targets.plan.settings.heartbeat_interval_us));
}

}  // namespace

std::vector<FaultRow> RevertFaults() {
  return {{.kind = FaultKind::kRevertDisk,
           .name = "revert-disk",
           .help = "A follower crashes, and its disk is replaced by an earlier copy. It waits "
                   "until that loses no vote, and no entry that another member lacks.",
           .node = true,
           .lasts = true,
           .harms_node = true,
           .corrupts_files = true,
           .begin = RevertWhenHarmless,
           .tick = RevertWhenHarmless,
           .end = [](ActiveFault& active) { active.copy = {}; }}};
}

}  // namespace lockstep::sim
