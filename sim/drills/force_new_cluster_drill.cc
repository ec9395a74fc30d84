// Tests --force-new-cluster. It must act if the member has peers, and the previous start did not have the flag.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "sim/drills/drills.h"
#include "sim/drills/etcd_flags_drill.h"

namespace lockstep::sim {
namespace {

class ForceNewClusterDrill : public EtcdFlagsDrill {
 public:
  explicit ForceNewClusterDrill(Random random) : EtcdFlagsDrill(random) {}

  void Run() {
    DrawWalDirectory();
    NoteStep("first start, on a restore");
    const EtcdRestore restore = WriteRestore(kMember);
    TryStart(restore);
    for (int starts = 0; starts < 3; ++starts) {
      const bool forces = random().Chance(3, 4);
      const bool had_flag = std::exchange(flags_.etcd->forces_new_cluster, forces);
      NoteStep(forces ? "with --force-new-cluster" : "without the flag");
      adds_peer_ = random().Chance(2, 3);
      if (forces && !had_flag && has_peers_) {
        StartUntilDone(ExpectRecovered{restore.value}, kForceSteps);
      } else {
        StartWithReadErrors();
        StartUntilDone(current_, kRelinkSteps);
      }
    }
    StartWithFlippedReads();
    CheckNothingIsDeleted();
  }

 private:
  static constexpr std::uint64_t kForceSteps = 130;

  // A fault of a stat() or a read may end a start, but must not change which data the node has.
  void StartWithFault(const DiskFault& fault) {
    disk().Arm(fault);
    if (const std::optional<OpenedNode> node = Start(flags_)) {
      CheckDataset(*node, current_);
      disk().KillProcess();
    }
    CutPower(CrashMode::kKeepAll);
  }

  void StartWithReadErrors() {
    constexpr std::uint64_t kEarlyReads = 60;
    for (int starts = 0; starts < 4; ++starts) {
      StartWithFault({.kinds = {OperationKind::kStat, OperationKind::kRead},
                      .nth = 1 + random().Below(kEarlyReads)});
    }
  }

  // Flips a bit in the first read of each file other than the databases.
  void StartWithFlippedReads() {
    for (const std::string& name : NamesIn(kInside)) {
      if (name.find(".db") == std::string::npos && !name.starts_with("before-recovery")) {
        StartWithFault(
            {.kinds = {OperationKind::kRead}, .wrong_bit = random().Next(), .file = name.c_str()});
      }
    }
  }
};

}  // namespace

void RunForceNewClusterDrill(Random random) { ForceNewClusterDrill(random).Run(); }

}  // namespace lockstep::sim
