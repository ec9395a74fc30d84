// Faults that run a drill (sim/drills/drills.h). The plan's seed and `amount` seed the drill's random choices.

#include "sim/drills/drills.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

// Two commands never get the same random numbers, since the revisions that they skip to may depend on those.
Random RandomOf(const ActiveFault& active) {
  const Random random = Random(active.targets.plan.seed).Child(active.Count());
  const auto earlier = static_cast<std::uint64_t>(
      std::ranges::count(active.nemesis.BegunKinds(), active.fault.kind) - 1);
  return earlier == 0 ? random : random.Child(earlier << 8);
}

storage::Identity IdentityOf(const ActiveFault& active) {
  return {active.node().config().raft.cluster, active.node().id()};
}

bool HasMemberFiles(const SimNode& node) {
  return node.id() != NodeId() && !node.has_foreign_identity();
}

void RecoverCopy(ActiveFault& active) {
  const Targets& targets = active.targets;
  if (!HasMemberFiles(active.node())) {
    return;
  }
  if (std::optional<Successor> recovered =
          RunRecoveryDrill(IdentityOf(active), active.node().disk(), targets.plan, targets.judge,
                           RandomOf(active))) {
    targets.probes.Count(Probe::kRecovered);
    targets.procedures.StartSuccessor(*std::move(recovered), active.fault.to);
  }
}

void BackUpAndRestore(ActiveFault& active) {
  const Targets& targets = active.targets;
  if (!HasMemberFiles(active.node())) {
    return;
  }
  const std::optional<std::string> snapshot = RunBackupDrill(
      IdentityOf(active), active.node().disk(), targets.judge, RandomOf(active).Child(0));
  if (!snapshot) {
    return;
  }
  if (std::optional<Successor> restored = RunRestoreDrill(
          *snapshot, Revision(), targets.plan, targets.judge, RandomOf(active).Child(1))) {
    targets.probes.Count(Probe::kRestored);
    targets.procedures.StartSuccessor(*std::move(restored), active.fault.to);
  }
}

void ReplaceMemberDirectory(ActiveFault& active) {
  RunMemberDirectoryDrill(RandomOf(active));
  RunUpgradeDrill(RandomOf(active).Child(4));
  RunForceNewClusterDrill(RandomOf(active).Child(5));
  active.targets.probes.Count(Probe::kMemberDirectoryReplaced);
}

void StopCopyCleanly(ActiveFault& active) {
  const SimNode& node = active.node();
  if (node.running() && !node.has_foreign_identity() &&
      RunCleanStopDrill(node, active.targets.judge, RandomOf(active))) {
    active.targets.probes.Count(Probe::kCleanStopUsed);
  }
}

void CorruptCopy(ActiveFault& active) {
  const SimNode& node = active.node();
  if (node.running() && !node.has_foreign_identity() &&
      RunCorruptionDrill(node, active.targets.judge, RandomOf(active))) {
    active.targets.probes.Count(Probe::kCopyCorrupted);
  }
}

void RotateBackups(ActiveFault& active) {
  RunBackupRotationDrill(RandomOf(active));
  RunSpaceDrill(RandomOf(active));
  active.targets.probes.Count(Probe::kBackupsRotated);
}

void BeginProcedure(ActiveFault& active) { active.targets.procedures.BeginStep(active.fault); }

FaultRow DrillRow(FaultKind kind, const char* name, const char* help, bool has_node,
                  const char* amount, void (*begin)(ActiveFault&)) {
  const bool is_generated = kind != FaultKind::kVolumeAccidents && kind != FaultKind::kSwitchover;
  return {.kind = kind,
          .name = name,
          .help = help,
          .node = has_node,
          .to = kind == FaultKind::kRecover || kind == FaultKind::kRestore,
          .amount = {amount, 1, kMany, is_generated ? DrawBetween<1, 1'000'000> : nullptr},
          .only_in_scenarios = !is_generated,
          .is_drill = true,
          .begin = begin};
}

}  // namespace

std::vector<FaultRow> DrillFaults() {
  return {
      // Plans of format 1 call this amount "change".
      DrillRow(FaultKind::kRecover, "recover",
               "`lockstepctl recover` on a copy of the node's files, also with flipped bits. The "
               "result starts as cluster `to`.",
               true, "change", RecoverCopy),
      DrillRow(FaultKind::kRestore, "restore",
               "a snapshot of the node's state is restored, with random options. The result starts "
               "as cluster `to`.",
               true, "variant", BackUpAndRestore),
      DrillRow(FaultKind::kReplaceMember, "replace-member-directory",
               "`member/` is deleted, restored by `etcdutl` or put back, and `wal-dir` is changed, "
               "lost or moved, also during a start. Other starts have the files of an earlier "
               "release, or `--force-new-cluster`.",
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
      DrillRow(FaultKind::kVolumeAccidents, "volume-accidents",
               "runs the plan of a seed that has `deploy`, in a world of its own.", false,
               "variant", BeginProcedure),
      DrillRow(
          FaultKind::kAnonymousReplay, "anonymous-replay",
          "a client without credentials calls the members of a further cluster with authentication "
          "while they replay their logs.",
          false, "variant", BeginProcedure),
      DrillRow(FaultKind::kSwitchover, "switchover",
               "runs the plan of a seed that has `standby-switchover`, in a world of its own.",
               false, "variant", BeginProcedure),
  };
}

}  // namespace lockstep::sim
