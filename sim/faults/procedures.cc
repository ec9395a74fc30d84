// The steps of an operator's procedures. sim/world/procedures performs them.

#include <vector>

#include "sim/drills/drills.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"

namespace lockstep::sim {
namespace {

FaultRow AsStep(FaultRow::Step step, FaultRow row) {
  row.only_in_scenarios = true;
  row.step = step;
  row.begin = [](ActiveFault& active) { active.targets.procedures.BeginStep(active.fault); };
  return row;
}

FaultRow StandbyStep(FaultKind kind, const char* name, const char* help,
                     FaultRow::Amount amount = {}) {
  return AsStep(FaultRow::Step::kOfStandby,
                {.kind = kind, .name = name, .help = help, .lasts = true, .amount = amount});
}

FaultRow VolumeStep(FaultKind kind, const char* name, const char* help, bool has_group) {
  return AsStep(FaultRow::Step::kOfVolumes,
                {.kind = kind,
                 .name = name,
                 .help = help,
                 .group = has_group,
                 .amount = {.name = "variant", .max = kMany, .is_optional = true}});
}

}  // namespace

std::vector<FaultRow> ProcedureSteps() {
  using enum FaultKind;
  const auto flag = [](const char* name) {
    return FaultRow::Amount{.name = name, .max = 1, .is_optional = true};
  };
  return {
      AsStep(FaultRow::Step::kOfStandby,
             {.kind = kStartCluster,
              .name = "start-cluster",
              .help = "Cluster 2 starts empty, with the plan's settings. Its clients wait until it "
                      "is a standby, unless `open=1`.",
              .amount = flag("open")}),
      AsStep(FaultRow::Step::kOfStandby,
             {.kind = kReplaceCluster,
              .name = "replace-cluster",
              .help = "The standby's source, cluster 1, is stopped permanently, and the restored "
                      "cluster `to`, from 3 on, gets its addresses. With `keeps_id=1`, an etcd "
                      "also keeps its cluster ID.",
              .to = true,
              .amount = flag("keeps_id")}),
      StandbyStep(kSeparate, "separate",
                  "The cluster's calls to the other one are lost; with `responses=1`, only their "
                  "responses.",
                  flag("responses")),
      StandbyStep(kClosePorts, "close-ports",
                  "The members restart on other client ports, which only a replay knows."),
      AsStep(FaultRow::Step::kOfStandby,
             {.kind = kEtcdAlarm,
              .name = "etcd-alarm",
              .help = "etcd raises and clears `NOSPACE`. In release 3.5, a fence is then still "
                      "listed, but has no effect."}),
      StandbyStep(kStandbyFollow, "standby-follow",
                  "`lockstepctl standby follow`, with the other cluster's URLs."),
      StandbyStep(kStandbyCompare, "standby-compare", "`lockstepctl standby compare`."),
      StandbyStep(kStandbySwitchover, "standby-switchover",
                  "`lockstepctl standby switchover`, with a fence timeout of 5 s or `fence_us`.",
                  {.name = "fence_us", .max = kHour, .is_optional = true}),
      StandbyStep(kStandbyUndo, "standby-undo", "`lockstepctl standby switchover --undo`."),
      StandbyStep(kStandbyPromote, "standby-promote", "`lockstepctl standby promote`.",
                  flag("force")),
      StandbyStep(kStandbyReplay, "standby-replay",
                  "`lockstepctl standby replay`, to the other ports of etcd."),
      StandbyStep(kStandbyStopReplay, "standby-stop-replay",
                  "`lockstepctl standby replay --stop`."),
      StandbyStep(
          kTamper, "tamper",
          "Somebody changes the other cluster, even at closed ports. `what` is 0: a put; 1: "
          "a new lease; 2: a new user; 3: the fence of another standby, until `for` has passed.",
          {.name = "what", .max = kTamperFence, .is_optional = true}),
      StandbyStep(kLoseSnapshots, "lose-snapshots",
                  "The cluster's downloads of the other one's snapshot get no response."),
      StandbyStep(kSaveSnapshot, "save-snapshot",
                  "A put at the other cluster, and then `lockstepctl snapshot save` at this one."),
      VolumeStep(kDeploy, "deploy",
                 "The cluster starts with one or three members, with the Helm chart's flags or "
                 "etcd's. Its volumes are saved.",
                 false),
      VolumeStep(kSaveVolumes, "save-volumes", "All volumes are saved again.", false),
      VolumeStep(kGrow, "grow", "Two members are added, up to five.", false),
      VolumeStep(kShrink, "shrink", "The last member is removed.", false),
      VolumeStep(kStartCopies, "start-copies",
                 "The group's saved volumes start on other machines, while the members restart.",
                 true),
      VolumeStep(kLoseVolumes, "lose-volumes",
                 "The group restarts without data, perhaps while the others are down.", true),
      VolumeStep(kRevertVolumes, "revert-volumes", "The group restarts on its saved volumes.",
                 true),
      VolumeStep(kCorruptVolumes, "corrupt-volumes", "The group restarts with truncated logs.",
                 true),
      VolumeStep(kRestoreVolume, "restore-volume",
                 "The first member's backup is restored on its machine alone.", false),
      VolumeStep(kMixHistories, "mix-histories",
                 "All volumes are reverted. Later the group gets those of the abandoned history.",
                 true),
  };
}

}  // namespace lockstep::sim
