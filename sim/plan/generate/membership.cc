#include "sim/plan/generate/membership.h"

#include <algorithm>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"

namespace lockstep::sim {
namespace {

enum Stream : std::uint64_t {
  kSettings = 1,
  kBootstrap,
  kJoins,
  kRepairs,
  kMoves,
  kLostVolumes,
  kBackups
};

// About as many changes as a disk is asked for until a machine has joined.
constexpr std::int64_t kChangesInJoin = 100;

Fault NewFault(FaultKind kind, std::uint64_t node, std::int64_t at_us, std::int64_t lasts_us) {
  return {.at = SimTime{} + Microseconds(at_us),
          .kind = kind,
          .node = node,
          .lasts = Microseconds(RowOf(kind).lasts ? lasts_us : 0)};
}

// The first changes write the join record and the bootstrap state.
void CutStart(std::uint64_t node, std::int64_t at_us, Random& random, Plan& plan) {
  Fault cut = NewFault(FaultKind::kCrashInStart, node, at_us, random.Between(1, 500'000));
  cut.amount = random.Between(1, Pick(random, {15, 40, kChangesInJoin}));
  plan.faults.push_back(cut);
}

void DisturbBootstrap(Random random, const std::vector<std::uint64_t>& victims, Plan& plan) {
  using enum FaultKind;
  const std::uint64_t founders = Founders(plan.settings);
  for (std::int64_t count = Pick(random, {0, 2, 4, 8}); count > 0; --count) {
    const std::uint64_t node = 1 + random.Below(founders);
    const std::int64_t at_us = random.Between(0, Pick(random, {0, 400'000, 2'000'000}));
    const std::int64_t lasts_us = random.Between(1, Pick(random, {100'000, 2'000'000}));
    const std::uint64_t kind = random.Below(6);
    if (kind < 2) {
      CutStart(node, at_us, random, plan);
    } else if (kind == 2 && !victims.empty()) {
      plan.faults.push_back(NewFault(kWipe, victims[node % victims.size()], at_us, lasts_us));
    } else if (kind == 3 && founders > 1) {
      plan.faults.push_back(NewFault(kIsolate, node, at_us, lasts_us));
    } else {
      plan.faults.push_back(NewFault(kind == 4 ? kPause : kCrash, node, at_us, lasts_us));
    }
  }
}

void DisturbJoins(Random random, Plan& plan) {
  for (std::uint64_t spare = Founders(plan.settings) + 1;
       spare <= static_cast<std::uint64_t>(plan.settings.nodes); ++spare) {
    if (random.Chance(1, 2)) {
      CutStart(spare, 0, random, plan);
    }
  }
}

void CauseRepairs(Random random, const std::vector<std::uint64_t>& victims, Plan& plan) {
  const Settings& settings = plan.settings;
  if (settings.repair == 0 || settings.spares == 0 || victims.empty() || !random.Chance(1, 2)) {
    return;
  }
  const std::uint64_t node = victims[random.Below(victims.size())];
  const std::int64_t at_us =
      random.Between(0, Pick(random, {1'000'000, settings.fault_phase_us / 2}));
  const std::int64_t lasts_us = random.Between(2, 2 * settings.election_timeout_us);
  const FaultKind kind =
      random.Chance(1, 2) ? FaultKind::kGarbageSector : FaultKind::kTruncatedFile;
  Fault corruption = NewFault(kind, node, at_us, lasts_us);
  corruption.amount = random.Between(1, 40);
  plan.faults.push_back(corruption);
  if (random.Chance(2, 3)) {
    CutStart(node, at_us + lasts_us / 2, random, plan);
  }
}

void LoseVolumes(Random random, const std::vector<std::uint64_t>& victims, Plan& plan) {
  const Settings& settings = plan.settings;
  if (settings.repair == 0 || settings.spares == 0 || victims.empty() || !random.Chance(1, 2)) {
    return;
  }
  const std::uint64_t node = victims[random.Below(victims.size())];
  const std::int64_t at_us = random.Between(0, settings.fault_phase_us / 2);
  const std::int64_t lasts_us = random.Between(2, 2 * settings.election_timeout_us);
  plan.faults.push_back(NewFault(FaultKind::kLoseVolume, node, at_us, lasts_us));
  if (random.Chance(1, 2)) {
    CutStart(node, at_us + lasts_us / 2, random, plan);
  }
  if (random.Chance(1, 2)) {
    // Its successor loses the volume too, perhaps before it is a voter.
    Fault again = NewFault(FaultKind::kLoseVolume, Founders(settings) + 1, at_us, lasts_us);
    again.at = again.at +
               Microseconds(std::min(lasts_us + random.Between(0, 3 * settings.election_timeout_us),
                                     settings.fault_phase_us - 1 - at_us));
    plan.faults.push_back(again);
  }
}

bool Has(const Plan& plan, FaultKind kind) {
  return std::any_of(plan.faults.begin(), plan.faults.end(),
                     [kind](const Fault& fault) { return fault.kind == kind; });
}

}  // namespace

void DrawMembership(const Random& random, const std::vector<std::uint64_t>& victims, Plan& plan) {
  Settings& settings = plan.settings;
  DisturbJoins(random.Child(kJoins), plan);
  // A machine that was tried alone must stay intact.
  const bool tries_alone = Has(plan, FaultKind::kTriedAlone);
  if (!tries_alone) {
    CauseRepairs(random.Child(kRepairs), victims, plan);
  }
  if (settings.upgrade != 0) {
    return;
  }
  Random draws = random.Child(kSettings);
  settings.member_api_etcd_permille = Pick(draws, {0, 500, 1000});
  if (!tries_alone && draws.Chance(2, 5)) {
    settings.bootstrap = Pick(draws, {kBootstrapByList, kBootstrapByDns, kBootstrapAsEtcd});
    DisturbBootstrap(random.Child(kBootstrap), victims, plan);
  }
  // A member with etcd's flags has no client URLs until its address keeper has published them.
  if (settings.bootstrap == kBootstrapAsEtcd) {
    settings.node_tasks = 1;
  }
  // A node whose disk forgets its join record would get the ID of a second spare.
  if (!tries_alone && !Has(plan, FaultKind::kLyingDisk)) {
    LoseVolumes(random.Child(kLostVolumes), victims, plan);
  }
  if (Random backups = random.Child(kBackups); settings.node_tasks != 0 && backups.Chance(1, 4)) {
    settings.backup_interval_us = settings.election_timeout_us * Pick(backups, {3, 10});
  }
  if (Random moves = random.Child(kMoves); !tries_alone && moves.Chance(1, 10)) {
    settings.node_tasks = 1;
    const std::uint64_t node = moves.Below(static_cast<std::uint64_t>(settings.nodes) + 1);
    plan.faults.push_back(
        NewFault(FaultKind::kMove, node, moves.Between(0, settings.fault_phase_us - 1), 0));
  }
}

}  // namespace lockstep::sim
