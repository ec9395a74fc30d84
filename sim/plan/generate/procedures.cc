// Generates the plans with several clusters (docs/simulator/procedures.md).

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

#include "sim/base/pick.h"
#include "sim/plan/generate/draft.h"
#include "sim/workload/actions.h"

namespace lockstep::sim::generate {
namespace {

constexpr std::int64_t kSecond = 1'000'000;

// Adds the faults and operations of one cluster, which has `settings`.
void AddLines(std::uint16_t cluster, const Settings& settings, Random random, Draft& plan) {
  Draft own;
  own.settings = settings;
  own.settings.clients = plan.settings.clients;
  own.settings.keys = plan.settings.keys;
  own.settings.fault_phase_us = plan.settings.fault_phase_us;
  own.is_dense = true;
  const std::int64_t rate = settings.is_deployed ? 1 : Pick(random, {1, 3, 10});
  AddOperations(random.Child(0), rate, own);
  std::erase_if(own.operations, [&](const PlannedOperation& each) {
    return !SuitsSeveralClusters(each.action) ||
           (settings.is_deployed &&
            (each.at.ns / 1000 > own.settings.fault_phase_us || random.Chance(3, 4)));
  });
  for (std::int64_t left = settings.auth == 0 || settings.is_deployed ? 0
                                                                      : Pick(random, {2, 8, 16});
       left > 0; --left) {
    own.Add(ClientAction::kAuthAdmin,
            random.Between(0, own.settings.fault_phase_us / Pick(random, {1, 8, 8})), random)
        .keys = {0};
  }
  AddRandomFaults(random.Child(1), Budget::kWithin, 1, own);
  // With all of them, few procedures would get far.
  const auto kept = static_cast<std::uint64_t>(Pick(random, {0, 1, 1, 2, 4}));
  std::erase_if(own.faults, [&](const Fault& fault) {
    const FaultRow& row = RowOf(fault.kind);
    return row.is_drill || (settings.is_deployed && !SuitsDeployedCluster(row)) ||
           !random.Chance(kept, 8);
  });
  for (std::int64_t left = settings.is_deployed ? 0 : Pick(random, {0, 0, 1, 3}); left > 0;
       --left) {
    constexpr FaultKind kSudden[] = {FaultKind::kCrash,    FaultKind::kCrashInWrite,
                                     FaultKind::kPause,    FaultKind::kDiskStall,
                                     FaultKind::kSeparate, FaultKind::kCrashAll};
    const FaultKind kind = kSudden[random.Below(std::size(kSudden))];
    const std::int64_t at_us = random.Between(0, own.settings.fault_phase_us);
    Fault& fault = own.Add(kind, at_us, 1, random.Between(1, 4 * kSecond));
    const FaultRow& row = RowOf(fault.kind);
    fault.node = row.node ? kCurrentLeader : 1;
    fault.amount = row.amount.draw != nullptr ? row.amount.draw(random, settings) : 0;
    fault.trigger = random.Chance(3, 4) ? Probe::kFenceRequested : Probe::kStandbySeeding;
  }
  for (Fault& fault : own.faults) {
    fault.cluster = cluster;
    plan.faults.push_back(std::move(fault));
  }
  for (PlannedOperation& operation : own.operations) {
    operation.cluster = cluster;
    plan.operations.push_back(std::move(operation));
  }
}

// Follows the manual, with mistakes.
class StandbySteps {
 public:
  StandbySteps(Random random, Draft& plan) : random_(random), plan_(plan) {}

  // Returns the time after the last step.
  std::int64_t Add() {
    using enum FaultKind;
    Line(kStartCluster, 2, 0).amount = random_.Chance(1, 20) ? 1 : 0;
    at_us_ = random_.Between(0, 4 * kSecond);
    Step(kStandbyFollow, 2);
    const std::int64_t ending = Pick(random_, {0, 0, 0, 0, 1, 2});
    if (ending == 1) {
      LoseSource();
    } else if (ending == 2) {
      RestoreSource();
    } else {
      const bool returns = random_.Chance(3, 4);
      SwitchOver(2, /*is_last=*/!returns);
      if (returns) {
        has_etcd_ ? Replay() : Step(kStandbyFollow, 1);
        SwitchOver(has_etcd_ ? 2 : 1, /*is_last=*/true);
      }
    }
    for (std::int64_t left = Pick(random_, {0, 0, 1, 4}); left > 0; --left) {
      const std::uint16_t cluster = random_.Chance(1, 2) ? 1 : 2;
      Fault& fault = Line(kSeparate, cluster, random_.Between(1, 4 * kSecond));
      fault.at = SimTime{} + Microseconds(random_.Between(0, at_us_));
      fault.amount = random_.Between(0, 1);
    }
    return at_us_;
  }

 private:
  Fault& Line(FaultKind kind, std::uint16_t cluster, std::int64_t lasts_us) {
    Fault& fault = plan_.Add(kind, at_us_, 1, lasts_us);
    fault.cluster = cluster;
    return fault;
  }

  // The operator may skip the step, be interrupted in it, repeat it, or run another command first.
  void Step(FaultKind kind, std::uint16_t cluster, std::int64_t amount = 0) {
    using enum FaultKind;
    constexpr FaultKind kCommands[] = {kStandbyFollow,    kStandbyCompare, kStandbySwitchover,
                                       kStandbyUndo,      kStandbyUndo,    kStandbyPromote,
                                       kStandbyStopReplay};
    while (random_.Chance(1, 3)) {
      const bool is_other = random_.Chance(1, 2);
      const FaultKind first = is_other ? kCommands[random_.Below(std::size(kCommands))] : kind;
      const bool is_elsewhere = is_other && !has_etcd_ && random_.Chance(1, 3);
      Fault& line = Line(first, is_elsewhere ? 3 - cluster : cluster,
                         random_.Between(1, Pick(random_, {60'000, kSecond})));
      line.amount =
          first == kStandbySwitchover && random_.Chance(1, 2) ? random_.Between(1, 40'000) : 0;
      at_us_ += random_.Between(0, Pick(random_, {50'000, kSecond}));
    }
    if (!random_.Chance(1, 24)) {
      Line(kind, cluster, Pick(random_, {3, 60, 60, 60}) * kSecond).amount = amount;
    }
    at_us_ += random_.Between(2 * kSecond, 7 * kSecond);
  }

  void SwitchOver(std::uint16_t at, bool is_last) {
    // After the last fault, the switchover is completed in any case.
    if (!is_last || random_.Chance(2, 3)) {
      Step(FaultKind::kStandbySwitchover, at);
    }
    if (has_etcd_ && random_.Chance(1, 6)) {
      Line(FaultKind::kEtcdAlarm, 1, 0).at =
          SimTime{} + Microseconds(at_us_ - random_.Between(0, std::min(at_us_, 3 * kSecond)));
    }
  }

  void Replay() {
    // The ports close at their time, whether or not the switchover has finished.
    at_us_ += Pick(random_, {0, 4, 4, 4}) * kSecond;
    if (!random_.Chance(1, 10)) {
      Line(FaultKind::kClosePorts, 1,
           random_.Chance(1, 8) ? random_.Between(1, 6 * kSecond) : kHour);
      at_us_ += 2 * kSecond;
    }
    Step(FaultKind::kStandbyReplay, 2);
    if (random_.Chance(1, 3)) {
      Step(FaultKind::kStandbyStopReplay, 2);
      Step(FaultKind::kStandbyReplay, 2);
    }
  }

  void LoseSource() {
    Line(FaultKind::kSeparate, 2, random_.Between(1, 8 * kSecond));
    at_us_ += random_.Between(0, 2 * kSecond);
    if (random_.Chance(2, 3)) {
      Line(FaultKind::kCrashAll, 1, random_.Between(kSecond, 8 * kSecond));
    }
    Step(FaultKind::kStandbyPromote, 2, random_.Between(0, 1));
    if (!has_etcd_ && random_.Chance(1, 2)) {
      random_.Chance(1, 2) ? Step(FaultKind::kStandbyPromote, 1, 1)
                           : Step(FaultKind::kStandbyFollow, 1);
    }
  }

  void RestoreSource() {
    Fault& restore = Line(FaultKind::kRestore, 1, 0);
    restore.amount = random_.Between(1, kSecond);
    restore.to = 3;
    const std::int64_t restored_us = at_us_;
    at_us_ += random_.Between(0, 4 * kSecond);
    // Both clusters go on, and the restored one may get ahead.
    Random writes = random_.Child(0);
    for (const std::uint16_t cluster : {std::uint16_t{1}, std::uint16_t{3}}) {
      for (std::int64_t left = cluster == 1 ? 3 : Pick(writes, {0, 60, 60, 60}); left > 0; --left) {
        plan_.Add(ClientAction::kPut, writes.Between(restored_us, at_us_), writes).cluster =
            cluster;
      }
    }
    Line(FaultKind::kReplaceCluster, 1, 0).to = 3;
    at_us_ += 2 * kSecond;
    SwitchOver(2, /*is_last=*/true);
  }

  Random random_;
  Draft& plan_;
  const bool has_etcd_ = plan_.settings.etcd_release != kNoEtcd;
  std::int64_t at_us_ = 0;
};

// Only the successor's users change, and it gets keys that they protect. etcd may have no users at all.
void ChangeUsersDuringReplay(Random random, Draft& plan) {
  plan.settings.auth = 1;
  std::erase_if(plan.operations, [](const PlannedOperation& each) {
    return each.action == ClientAction::kAuthAdmin;
  });
  const bool etcd_has_users = plan.settings.etcd_release != kEtcd3516 && random.Chance(3, 4);
  const std::int64_t replay_us =
      std::ranges::find(plan.faults, FaultKind::kStandbyReplay, &Fault::kind)->at.ns / 1000;
  for (std::int64_t i = 0; etcd_has_users && i < 10; ++i) {
    plan.Add(ClientAction::kAuthAdmin, kSecond + i * replay_us / 50, random).keys = {0};
  }
  for (std::int64_t i = 0; i < 40; ++i) {
    PlannedOperation& operation =
        plan.Add(i % 4 == 0 ? ClientAction::kAuthAdmin : ClientAction::kPut,
                 replay_us + (10 + i) * kSecond / 10, random);
    operation.keys = {0};
    operation.cluster = 2;
  }
}

// Adds what happens to the two clusters around the operator's commands.
void AddStandbyAccidents(Random random, Draft& plan) {
  using enum FaultKind;
  const bool has_etcd = plan.settings.etcd_release != kNoEtcd;
  plan.settings.standby_epilogue = Pick(random, {0, 1, 1, 2});
  const auto add = [&](FaultKind kind, std::uint16_t cluster, std::int64_t at_us,
                       std::int64_t lasts_us) -> Fault& {
    Fault& fault = plan.Add(kind, std::min(at_us, plan.settings.fault_phase_us), 1, lasts_us);
    fault.cluster = cluster;
    return fault;
  };
  for (Fault& fault : plan.faults) {
    if (fault.kind == kReplaceCluster && random.Chance(7, 8)) {
      fault.amount = 1;
    }
  }
  for (const Fault& step : std::vector(plan.faults)) {
    if (step.kind < kStandbyFollow || step.lasts < Seconds(3)) {
      continue;  // no command, or an interrupted one
    }
    const std::int64_t at_us = step.at.ns / 1000;
    const std::int64_t later_us =
        at_us + random.Between(0, step.kind == kStandbySwitchover
                                      ? Pick(random, {40'000, 3 * kSecond})
                                      : 3 * kSecond);
    const std::int64_t lasts_us = random.Between(1, 6 * kSecond);
    if (random.Chance(1, HasFault(plan, kStandbyReplay) ? 2 : 4)) {
      const bool races = step.kind == kStandbySwitchover && random.Chance(1, 3);
      Fault& tamper = add(kTamper, step.cluster, races ? at_us : later_us, lasts_us);
      tamper.amount = Pick(
          random, {kTamperKey, kTamperKey, kTamperLease, kTamperUser, kTamperFence, kTamperFence});
      tamper.trigger = races ? std::optional(Probe::kFenceRequested) : std::nullopt;
    }
    if (random.Chance(1, 2)) {
      add(kSaveSnapshot, has_etcd || random.Chance(3, 4) ? step.cluster : 3 - step.cluster,
          later_us, 6 * kSecond);
    }
    if (step.kind == kStandbyFollow && random.Chance(1, 5)) {
      // Another leader takes over the download.
      add(kLoseSnapshots, step.cluster, at_us, later_us - at_us + kSecond);
      add(kPause, step.cluster, later_us, 4 * plan.settings.election_timeout_us).node =
          kCurrentLeader;
    }
    if (step.kind == kStandbySwitchover && !has_etcd && random.Chance(1, 8)) {
      // The link fails at the fence. The operator promotes the standby, and lets the source follow.
      std::ranges::find(plan.faults, step)->lasts = Seconds(2);
      Fault& separate = add(kSeparate, step.cluster, at_us, 12 * kSecond);
      separate.amount = 1;
      separate.trigger = Probe::kFenceRequested;
      add(kTamper, step.cluster, at_us, 1).trigger = Probe::kFenceRequested;
      add(kStandbyPromote, step.cluster, at_us + 1, 10 * kSecond).amount = 1;
      add(kStandbyFollow, 3 - step.cluster, at_us + 2, 2 * kSecond);
    }
  }
}

// Faults and mistakes usually end a procedure early. This removes those before one of its later steps, and
// gives the steps up to that one enough time.
void SpareEarlierSteps(Random random, Draft& plan) {
  using enum FaultKind;
  const auto is_planned_step = [](const Fault& fault) {
    return fault.kind >= kStandbyFollow && fault.kind <= kStandbyStopReplay &&
           fault.lasts >= Seconds(3);
  };
  std::vector<SimTime> times;
  for (const Fault& fault : plan.faults) {
    if (is_planned_step(fault) && fault.kind != kStandbyFollow) {
      times.insert(times.end(), fault.kind == kStandbyReplay ? 4 : 1, fault.at);
    } else if (fault.kind == kReplaceCluster) {
      times.push_back(fault.at);
    }
  }
  const SimTime until = times.empty() ? SimTime() : times[random.Below(times.size())];
  std::erase_if(plan.faults, [&](const Fault& fault) {
    return fault.at <= until && !is_planned_step(fault) && fault.kind != kStartCluster &&
           fault.kind != kRestore && fault.kind != kReplaceCluster && fault.kind != kClosePorts;
  });
  for (Fault& fault : plan.faults) {
    if (fault.at <= until && is_planned_step(fault)) {
      fault.lasts = Seconds(60);
    }
  }
}

void DrawStandby(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  settings.node_tasks = 1;
  settings.auth = Pick(random, {0, 1});
  settings.etcd_release =
      Pick(random, {kNoEtcd, kNoEtcd, kNoEtcd, kEtcd3516, kEtcd3536, kEtcd3536, kEtcd371});
  // This release differs from the next one only if it has authentication.
  settings.auth = settings.etcd_release == kEtcd3516 ? 1 : settings.auth;
  settings.remote_watch_delay_us = random.Chance(1, 2) ? random.Between(1, 250'000) : 0;
  settings.fault_phase_us = StandbySteps(random.Child(0), plan).Add();
  AddLines(1, settings, random.Child(1), plan);
  AddLines(2, settings, random.Child(2), plan);
  // A replay needs the history since the switchover.
  if (HasFault(plan, FaultKind::kStandbyReplay) && random.Chance(3, 4)) {
    settings.history_age_us = 0;
    settings.history_bytes = Settings().history_bytes;
    settings.history_revisions_max = 0;
    const bool keeps_generated_calls = random.Child(8).Chance(1, 4);  // they compact too
    std::erase_if(plan.operations, [&](const PlannedOperation& each) {
      return each.cluster == 2 &&
             (each.action == ClientAction::kCompact || each.action == ClientAction::kAuthAdmin ||
              (each.action == ClientAction::kEtcdKv && !keeps_generated_calls));
    });
  }
  if (Random late = random.Child(4);
      HasFault(plan, FaultKind::kStandbyReplay) && late.Chance(2, 3)) {
    ChangeUsersDuringReplay(late, plan);
  }
  if (HasFault(plan, FaultKind::kRestore)) {
    AddLines(3, DeployedSettings(1, 1), random.Child(3), plan);
  }
  AddStandbyAccidents(random.Child(5), plan);
  const bool has_late_step =
      HasFault(plan, FaultKind::kStandbyReplay) || HasFault(plan, FaultKind::kReplaceCluster);
  if (random.Child(6).Chance(has_late_step ? 2 : 1, 3)) {
    SpareEarlierSteps(random.Child(7), plan);
  }
}

// The old cluster keeps its clients. The same files may be restored twice.
void DrawSuccessors(Random random, Draft& plan) {
  plan.settings.fault_phase_us = random.Between(8 * kSecond, 12 * kSecond);
  AddLines(1, plan.settings, random.Child(1), plan);
  for (std::uint16_t to = 2; to <= 3; ++to) {
    const FaultKind kind = random.Chance(1, 2) ? FaultKind::kRestore : FaultKind::kRecover;
    const std::int64_t at_us = random.Between(kSecond, 5 * kSecond);
    Fault& step = plan.Add(kind, at_us, 1 + random.Below(plan.nodes()));
    step.amount = random.Between(1, kSecond);
    step.to = to;
    AddLines(to, DeployedSettings(3, 3), random.Child(to), plan);
  }
}

// Some sequences of accidents occur only once in 200 clusters, so a plan has several.
void DrawVolumeAccidents(Random random, Draft& plan) {
  using enum FaultKind;
  constexpr FaultKind kAccidents[] = {kGrow,          kShrink,         kStartCopies,
                                      kLoseVolumes,   kLoseVolumes,    kRevertVolumes,
                                      kRevertVolumes, kCorruptVolumes, kRestoreVolume};
  plan.settings.nodes = 1;
  plan.settings.fault_phase_us = 20 * kSecond;
  for (std::uint16_t cluster = 2; cluster <= 7; ++cluster) {
    std::int64_t at_us = 0;
    const auto add = [&](FaultKind kind) {
      Fault& step = plan.Add(kind, at_us, 1);
      step.cluster = cluster;
      step.amount = random.Between(1, kSecond);
      // The first machine's flags may describe a cluster of one.
      for (bool is_first = true; RowOf(kind).group && (is_first || random.Chance(1, 2));
           is_first = false) {
        step.group |= std::uint64_t{1} << (is_first && random.Chance(1, 3) ? 0 : random.Below(5));
      }
      // Two of three can form a quorum of their own.
      if (kind == kLoseVolumes && random.Chance(1, 2)) {
        step.group = static_cast<std::uint64_t>(Pick(random, {0b011, 0b101, 0b110}));
      }
      at_us += kind == kSaveVolumes ? 1 : random.Between(1, 4 * kSecond);
    };
    add(kDeploy);
    if (random.Chance(1, 2)) {
      add(kGrow);
    }
    for (int accidents = 0; accidents < 3; ++accidents) {
      add(kAccidents[random.Below(std::size(kAccidents))]);
      if (random.Chance(1, 3)) {
        add(kSaveVolumes);
      }
    }
    add(kMixHistories);
    AddLines(cluster, DeployedSettings(3, 3), random.Child(cluster), plan);
  }
}

}  // namespace

void DrawProcedure(Random random, Draft& plan) {
  // The tasks of a standby have timeouts of seconds, and need the limits of a real server.
  Settings& settings = plan.settings;
  const Settings defaults;
  settings.nodes = Pick(random, {1, 3, 3});
  settings.spares = settings.repair = settings.upgrade = settings.data_bytes_max = 0;
  settings.tiny_thresholds = std::min<std::int64_t>(settings.tiny_thresholds, 1);
  settings.pending_requests_max = defaults.pending_requests_max;
  settings.uncommitted_bytes_max = defaults.uncommitted_bytes_max;
  const std::int64_t kind = Pick(random, {0, 0, 0, 1, 2, 2});
  (kind == 0   ? DrawStandby
   : kind == 1 ? DrawSuccessors
               : DrawVolumeAccidents)(random.Child(0), plan);
}

}  // namespace lockstep::sim::generate
