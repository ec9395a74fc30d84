// Generates how machines become members, and the faults that hit them meanwhile.

#include <algorithm>
#include <set>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/plan/generate/draft.h"

namespace lockstep::sim::generate {
namespace {

enum MembershipStream : std::uint64_t {
  kSettings = 1,
  kBootstrap,
  kJoins,
  kRepairs,
  kMoves,
  kLostVolumes,
  kBackups,
  kJoinAccidents,
  kDiscovery,
  kConfirmedMoves
};

// The approximate number of disk changes until a machine has joined.
constexpr std::int64_t kChangesInJoin = 100;

// The first changes write the join record and the bootstrap state.
void CrashInStart(std::uint64_t node, std::int64_t at_us, Random& random, Draft& plan) {
  Fault& cut = plan.Add(FaultKind::kCrashInStart, at_us, node, random.Between(1, 500'000));
  cut.amount = random.Between(1, Pick(random, {15, 40, kChangesInJoin}));
}

void DisturbBootstrap(Random random, Draft& plan) {
  using enum FaultKind;
  const std::uint64_t initial_members = InitialMemberCount(plan.settings);
  for (std::int64_t count = Pick(random, {0, 2, 4, 8}); count > 0; --count) {
    const std::uint64_t node = 1 + random.Below(initial_members);
    const std::int64_t at_us = random.Between(0, Pick(random, {0, 400'000, 2'000'000}));
    const std::int64_t lasts_us = random.Between(1, Pick(random, {100'000, 2'000'000}));
    const std::uint64_t kind = random.Below(6);
    if (kind < 2) {
      CrashInStart(node, at_us, random, plan);
    } else if (kind == 2 && !plan.victims.empty()) {
      plan.Add(kWipe, at_us, plan.victims[node % plan.victims.size()], lasts_us);
    } else if (kind == 5 && lasts_us % 4 == 0 && !plan.victims.empty()) {
      const std::uint64_t victim = plan.victims[node % plan.victims.size()];
      plan.Add(kBitRot, at_us, victim).amount = random.Child(node).Between(0, 999'999);
      plan.Add(kCrash, at_us, victim, lasts_us);
    } else if (kind == 3 && initial_members > 1) {
      plan.Add(kIsolate, at_us, node, lasts_us);
    } else {
      plan.Add(kind == 4 ? kPause : kCrash, at_us, node, lasts_us);
    }
  }
}

// A bootstrap takes few steps, so its probes trigger the faults. A wiped machine may propose or accept a second time.
void DisturbDiscovery(Random random, Draft& plan) {
  using enum FaultKind;
  Settings& settings = plan.settings;
  if (settings.bootstrap == kBootstrapAsEtcd || settings.spares != 0) {
    settings.etcd_srv = random.Between(0, 1);
  }
  if (settings.bootstrap != kBootstrapByList && settings.bootstrap != kBootstrapByDns) {
    return;
  }
  settings.dns_aliases = settings.bootstrap == kBootstrapByDns && random.Chance(2, 3) ? 1 : 0;
  for (std::int64_t count = Pick(random, {0, 2, 4}); count > 0; --count) {
    const bool wipes = !plan.victims.empty() && random.Chance(1, 3);
    const FaultKind kind = wipes ? kWipe : random.Chance(1, 2) ? kPause : kCrash;
    const std::uint64_t node = wipes ? plan.victims[random.Below(plan.victims.size())]
                                     : 1 + random.Below(InitialMemberCount(settings));
    Fault& fault = plan.Add(kind, 0, node, random.Between(1, 1'000'000));
    fault.trigger = random.Chance(1, 2) ? Probe::kBootstrapAccepted : Probe::kBootstrapAbandoned;
  }
}

// Few moves can be performed when they are due, so there are more. A read error must not stand in for a confirmation.
void RequireConfirmedMoves(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  settings.auto_move = Pick(random, {0, 0, 1});
  for (std::uint64_t node = 1; settings.auto_move == 0 && node <= plan.nodes(); ++node) {
    const std::int64_t at_us = random.Between(0, settings.fault_phase_us - 2);
    plan.Add(FaultKind::kMove, at_us, node);
    if (random.Chance(1, 3)) {
      plan.Add(FaultKind::kReadError, at_us + 1, node, 1).amount = random.Between(1, 3);
    }
  }
}

void DisturbJoins(Random random, Draft& plan) {
  for (std::uint64_t spare = InitialMemberCount(plan.settings) + 1; spare <= plan.nodes();
       ++spare) {
    if (random.Chance(1, 2)) {
      CrashInStart(spare, 0, random, plan);
    }
  }
}

// Wipes, corrupts or removes a machine soon after it begins to join, or lets the next one join beside it.
void AddJoinAccidents(Random random, Draft& plan) {
  using enum FaultKind;
  const Settings& settings = plan.settings;
  std::int64_t at_us = settings.fault_phase_us;
  for (const Fault& fault : plan.faults) {
    if (fault.kind == kJoin || fault.kind == kReplace) {
      at_us = std::min(at_us, fault.at.ns / 1000);
    }
  }
  at_us += random.Between(1, Pick(random, {5'000, settings.election_timeout_us}));
  if (settings.spares == 0 || at_us >= settings.fault_phase_us) {
    return;
  }
  const std::uint64_t spare = InitialMemberCount(settings) + 1;
  // The machine may be a voter already, so the others must be a quorum without it.
  std::set<std::uint64_t> lost = {spare};
  for (const Fault& fault : plan.faults) {
    if (RowOf(fault.kind).corrupts_files) {
      lost.insert(fault.node);
    }
  }
  const bool may_be_lost = lost.size() <= Minority(settings);
  const std::uint64_t kind = random.Below(6);
  if (kind == 0 && may_be_lost) {
    plan.Add(kWipe, at_us, spare, random.Between(1, settings.election_timeout_us));
  } else if (kind == 1 && may_be_lost) {
    plan.Add(kBitRot, at_us, spare).amount = random.Between(0, 999'999);
    plan.Add(kCrash, at_us, spare, random.Between(1, settings.election_timeout_us));
  } else if (kind == 2) {
    plan.Add(kLeave, at_us, spare);
  } else if (kind == 3) {
    plan.Add(kJoin, at_us, 1);
  }
}

void CauseRepairs(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (settings.repair == 0 || plan.victims.empty() || !random.Chance(1, 2)) {
    return;
  }
  const std::uint64_t node = plan.victims[random.Below(plan.victims.size())];
  const std::int64_t at_us =
      random.Between(0, Pick(random, {1'000'000, settings.fault_phase_us / 2}));
  const std::int64_t lasts_us = random.Between(2, 2 * settings.election_timeout_us);
  const FaultKind kind =
      random.Chance(1, 2) ? FaultKind::kGarbageSector : FaultKind::kTruncatedFile;
  plan.Add(kind, at_us, node, lasts_us).amount = random.Between(1, 40);
  if (random.Chance(2, 3)) {
    CrashInStart(node, at_us + lasts_us / 2, random, plan);
  }
}

void LoseVolumes(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (settings.repair == 0 || plan.victims.empty() || !random.Chance(1, 2)) {
    return;
  }
  const std::uint64_t node = plan.victims[random.Below(plan.victims.size())];
  const std::int64_t at_us = random.Between(0, settings.fault_phase_us / 2);
  const std::int64_t lasts_us = random.Between(2, 2 * settings.election_timeout_us);
  plan.Add(FaultKind::kLoseVolume, at_us, node, lasts_us);
  if (random.Chance(1, 2)) {
    CrashInStart(node, at_us + lasts_us / 2, random, plan);
  }
  if (random.Chance(1, 2)) {
    // The machine loses its new volume too, perhaps before it is a voter.
    const std::int64_t again_us =
        at_us + lasts_us + random.Between(0, 3 * settings.election_timeout_us);
    plan.Add(FaultKind::kLoseVolume, std::min(again_us, settings.fault_phase_us - 1), node,
             lasts_us);
  }
}

}  // namespace

void DrawMembership(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  DisturbJoins(random.Child(kJoins), plan);
  // A machine that ran standalone must stay intact.
  const bool runs_standalone = HasFault(plan, FaultKind::kRunStandalone);
  if (!runs_standalone) {
    CauseRepairs(random.Child(kRepairs), plan);
  }
  if (settings.upgrade != 0) {
    return;
  }
  Random draws = random.Child(kSettings);
  settings.member_api_etcd_permille = Pick(draws, {0, 500, 1000});
  if (!runs_standalone && draws.Chance(2, 5)) {
    settings.bootstrap = Pick(draws, {kBootstrapByList, kBootstrapByDns, kBootstrapAsEtcd});
    DisturbBootstrap(random.Child(kBootstrap), plan);
  }
  DisturbDiscovery(random.Child(kDiscovery), plan);
  // A member with etcd's flags has no client URLs until its address keeper has published them.
  if (settings.bootstrap == kBootstrapAsEtcd) {
    settings.node_tasks = 1;
  }
  if (!runs_standalone) {
    LoseVolumes(random.Child(kLostVolumes), plan);
  }
  AddJoinAccidents(random.Child(kJoinAccidents), plan);
  if (Random backups = random.Child(kBackups); settings.node_tasks != 0 && backups.Chance(1, 4)) {
    settings.backup_interval_us = settings.election_timeout_us * Pick(backups, {3, 10});
  }
  if (Random moves = random.Child(kMoves); !runs_standalone && moves.Chance(1, 10)) {
    settings.node_tasks = 1;
    do {
      const std::uint64_t node = moves.Below(plan.nodes() + 1);
      plan.Add(FaultKind::kMove, moves.Between(0, settings.fault_phase_us - 1), node);
    } while (moves.Chance(1, 2));
    RequireConfirmedMoves(random.Child(kConfirmedMoves), plan);
  }
}

}  // namespace lockstep::sim::generate
