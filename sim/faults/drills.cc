// Faults that run a drill (sim/drills/drills.h). The plan's seed and `amount` seed the drill's random choices.

#include "sim/drills/drills.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

Random DrawsOf(const Strike& strike) { return Random(strike.at.plan.seed).Child(strike.Count()); }

storage::Identity IdentityOf(const Strike& strike) {
  return {strike.node().config().raft.cluster, strike.id};
}

void RecoverCopy(Strike& strike) {
  const Targets& targets = strike.at;
  if (!strike.node().has_foreign_identity() &&
      RehearseRecovery(IdentityOf(strike), strike.node().disk(), targets.plan.settings,
                       targets.judge, DrawsOf(strike))) {
    targets.probes.Count(Probe::kRecovered);
  }
}

void BackUpAndRestore(Strike& strike) {
  const Targets& targets = strike.at;
  if (strike.node().has_foreign_identity()) {
    return;
  }
  const std::optional<std::string> snapshot = RehearseBackup(
      IdentityOf(strike), strike.node().disk(), targets.judge, DrawsOf(strike).Child(0));
  if (snapshot && RehearseRestore(*snapshot, Revision(), targets.plan.settings, targets.judge,
                                  DrawsOf(strike).Child(1))) {
    targets.probes.Count(Probe::kRestored);
  }
}

void ReplaceMemberDirectory(Strike& strike) {
  RehearseMemberDirectory(DrawsOf(strike));
  strike.at.probes.Count(Probe::kMemberDirectoryReplaced);
}

void StopCopyCleanly(Strike& strike) {
  const SimNode& node = strike.node();
  if (node.running() && !node.has_foreign_identity() &&
      RehearseCleanStop(node, strike.at.judge, DrawsOf(strike))) {
    strike.at.probes.Count(Probe::kCleanStopUsed);
  }
}

void CorruptCopy(Strike& strike) {
  const SimNode& node = strike.node();
  if (node.running() && !node.has_foreign_identity() &&
      RehearseCorruption(node, strike.at.judge, DrawsOf(strike))) {
    strike.at.probes.Count(Probe::kCopyCorrupted);
  }
}

void RotateBackups(Strike& strike) {
  RehearseBackupRotation(DrawsOf(strike));
  RehearseFullDisk(DrawsOf(strike));
  strike.at.probes.Count(Probe::kBackupsRotated);
}

FaultRow DrillRow(FaultKind kind, const char* name, const char* help, bool of_node,
                  const char* amount, void (*begin)(Strike&)) {
  return {.kind = kind,
          .name = name,
          .help = help,
          .node = of_node,
          .amount = {amount, 1, kMany,
                     [](Random& random, const Settings&) { return random.Between(1, 1'000'000); }},
          .is_drill = true,
          .begin = begin};
}

}  // namespace

std::vector<FaultRow> DrillFaults() {
  return {
      // Plans of format 1 call this amount "change".
      DrillRow(FaultKind::kRecover, "recover",
               "`lockstepctl recover` on a copy of the node's files, also with flipped bits.", true,
               "change", RecoverCopy),
      DrillRow(FaultKind::kRestore, "restore",
               "a snapshot of the node's state is restored, with drawn options.", true, "variant",
               BackUpAndRestore),
      DrillRow(FaultKind::kReplaceMember, "replace-member-directory",
               "`member/` is deleted, restored by `etcdutl` or put back, and `wal-dir` is changed, "
               "lost or moved, also during a start.",
               false, "variant", ReplaceMemberDirectory),
      DrillRow(FaultKind::kCleanStop, "clean-stop",
               "a copy of the node stops cleanly, and starts without a leader.", true, "variant",
               StopCopyCleanly),
      DrillRow(FaultKind::kCorruptCopy, "corrupt-copy",
               "copies of the node start with a flipped bit, a missing file, a lost end of the "
               "log, a wrong row or another node's flags.",
               true, "variant", CorruptCopy),
      DrillRow(FaultKind::kRotateBackups, "rotate-backups",
               "two members write scheduled backups to one directory, with interruptions, "
               "corruption and wrong clocks; and a nearly full disk is emptied beside a reader.",
               false, "variant", RotateBackups),
      DrillRow(
          FaultKind::kVolumeAccidents, "volume-accidents",
          "an operator copies, loses, corrupts and restores volumes of a cluster with the Helm "
          "chart's flags or etcd's, and changes its size.",
          false, "variant",
          [](Strike& strike) { RehearseVolumeAccidents(DrawsOf(strike), strike.at.probes); }),
      DrillRow(FaultKind::kAnonymousReplay, "anonymous-replay",
               "a client without credentials calls the members of a cluster with authentication "
               "while they replay their logs.",
               false, "variant", [](Strike& strike) { RehearseAnonymousReplay(DrawsOf(strike)); }),
  };
}

}  // namespace lockstep::sim
