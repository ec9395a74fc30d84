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
         !node.has_altered_data() && !node.driver().stores_log() && !node.driver().effects_wait() &&
         node.replica().node().role() == Role::kFollower;
}

// Whether reverting now loses no vote, and no entry that another member could lack.
bool MayForget(const Strike& strike) {
  const raft::Node& raft = strike.node().replica().node();
  const Index last = raft.log().last_index();
  const auto& members = raft.membership().membership.members;
  return HardStateOf(raft) == strike.copy.hard_state && raft.commit_index() == last &&
         last > strike.copy.last_index && raft.membership().index <= strike.copy.last_index &&
         std::all_of(members.begin(), members.end(), [&](const auto& member) {
           return strike.at.judge.Holds(member.first, raft.log().last());
         });
}

void RevertWhenHarmless(Strike& strike) {
  SimNode& node = strike.node();
  if (IsIdleFollower(node)) {
    const raft::Node& raft = node.replica().node();
    if (strike.copy.disk == nullptr && raft.commit_index() == raft.log().last_index()) {
      strike.copy = {node.disk().Clone(), node.life(), HardStateOf(raft), raft.log().last_index()};
    } else if (strike.copy.disk != nullptr && node.life() == strike.copy.life &&
               MayForget(strike)) {
      strike.Crash();
      node.disk().RevertTo(*strike.copy.disk);
      strike.at.probes.Count(Probe::kDiskReverted);
      return;
    }
  }
  strike.TurnAfter(Microseconds(strike.at.plan.settings.heartbeat_interval_us));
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
           .turn = RevertWhenHarmless,
           .end = [](Strike& strike) { strike.copy = {}; }}};
}

}  // namespace lockstep::sim
