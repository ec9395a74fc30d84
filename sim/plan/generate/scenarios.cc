#include "sim/plan/generate/scenarios.h"

#include <algorithm>
#include <utility>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

bool SetsClocks(FaultKind kind) {
  return kind == FaultKind::kClockJump || kind == FaultKind::kClockStepBack ||
         kind == FaultKind::kClockStall || kind == FaultKind::kClockDrift;
}

// What clients write in a second, in bytes, if all goes well.
std::int64_t BytesPerSecond(const Plan& plan) {
  const auto writes =
      std::count_if(plan.operations.begin(), plan.operations.end(),
                    [](const PlannedOperation& each) { return each.action != ClientAction::kGet; });
  const std::int64_t seconds = 1 + plan.settings.fault_phase_us / 1'000'000;
  return 2 * writes * plan.settings.value_bytes / seconds;  // some write two keys
}

// Links like those between sites, and values that fill them. Nothing is lost on the way, as on a
// stream, but by the sender's own doing.
void NarrowLinks(Random random, Plan& plan) {
  Settings& settings = plan.settings;
  // As the server has them: timeouts that are shorter than what such a link needs for an append
  // make anybody send again.
  settings.heartbeat_interval_us = 100'000;
  settings.election_timeout_us = 1'000'000;
  settings.retransmit_timeout_us = 500'000;
  settings.snapshot_timeout_us = 5'000'000;
  settings.snapshot_kept_us = 60'000'000;
  settings.disk_stall_timeout_us = 5'000'000;
  settings.value_bytes = Pick(random, {1'000, 8'000, 40'000});
  settings.link_bytes_per_second = std::max(2 * BytesPerSecond(plan), std::int64_t{400'000});
  // The server's queue has room for more than any leader lets be under way.
  settings.link_queue_bytes =
      std::max(Pick(random, {1 << 20, 8 << 20, 32 << 20}), 2 * settings.link_bytes_per_second);
  settings.tells_losses = 1;
  // Who asks again sends all of it again: those who do so quickly fill any link.
  settings.attempt_timeout_us = std::max(settings.attempt_timeout_us, std::int64_t{5'000'000});
  settings.patience_us = std::max(settings.patience_us, settings.attempt_timeout_us);
  if (random.Chance(1, 2)) {
    settings.delay_min_us = settings.election_timeout_us / Pick(random, {10, 5});
    // One entry in each of these round trips is less than clients that retry add.
    settings.own_limits = 0;
  }
  settings.append_entries_max = 256;
  settings.append_bytes_max = 1 << 20;
  settings.appends_in_flight_max = 64;
  settings.uncommitted_bytes_max = 64 << 20;
  settings.snapshot_part_bytes = Pick(random, {10'000, 1 << 20});
  settings.snapshot_bytes_per_second = 32 << 20;
}

// A drill applies the log with the bounds of a server.
void RemoveDrills(Plan& plan) {
  std::erase_if(plan.faults, [](const Fault& fault) { return RowOf(fault.kind).is_drill; });
}

// A response holds one key of a script, and not many. Only scripts that can read in pages stay.
void ShrinkResponses(Random random, Plan& plan) {
  if (plan.settings.upgrade != 0 || plan.settings.auth != 0 || !random.Chance(1, 6)) {
    return;
  }
  plan.settings.reply_bytes_max = static_cast<std::int64_t>(ScriptKeyBytes(plan.settings));
  std::erase_if(plan.operations, [](const PlannedOperation& each) {
    return RowOf(each.action).is_script() && each.action != ClientAction::kEtcdKv &&
           each.action != ClientAction::kLibraryWrite && each.action != ClientAction::kLibraryPages;
  });
  RemoveDrills(plan);
}

}  // namespace

void StallSomeIsolatedLeaders(Random random, std::vector<Fault>& faults) {
  std::vector<Fault> stalls;
  for (const Fault& fault : faults) {
    if (fault.kind == FaultKind::kIsolate && fault.node == kWhoeverLeads && random.Chance(1, 3)) {
      Fault stall = fault;
      stall.kind = FaultKind::kClockStall;
      stalls.push_back(stall);
    }
  }
  faults.insert(faults.end(), stalls.begin(), stalls.end());
}

void CutStartsAfterFailedSyncs(Random random, std::vector<Fault>& faults) {
  std::vector<Fault> cuts;
  for (const Fault& fault : faults) {
    if (fault.kind == FaultKind::kSyncError && random.Chance(2, 3)) {
      Fault cut = fault;
      cut.kind = FaultKind::kCrashInStart;
      cut.at = fault.at + Microseconds(fault.lasts.ns / 1000 * 3 / 4);  // it is down by then
      cut.amount = random.Between(1, 60);
      cuts.push_back(cut);
    }
  }
  faults.insert(faults.end(), cuts.begin(), cuts.end());
}

void LoseOneAtTheEnd(const Settings& settings, const std::vector<std::uint64_t>& victims,
                     Random random, std::vector<Fault>& faults) {
  if (victims.empty() || !random.Chance(1, 5)) {
    return;
  }
  const std::int64_t at_us =
      settings.fault_phase_us * 9 / 10 + random.Between(0, settings.fault_phase_us / 10 - 1);
  faults.push_back({.at = SimTime{} + Microseconds(at_us),
                    .kind = FaultKind::kWipe,
                    .node = victims[random.Below(victims.size())],
                    .lasts = Microseconds(settings.election_timeout_us)});
}

void CutSomeFirstStarts(const Settings& settings, Random random, std::vector<Fault>& faults) {
  if (!random.Chance(1, 4)) {
    return;
  }
  for (std::uint64_t id = 1; id <= static_cast<std::uint64_t>(settings.nodes); ++id) {
    if (random.Chance(1, 2)) {
      Fault cut{.kind = FaultKind::kCrashInStart, .node = id};
      cut.amount = random.Between(1, 60);
      cut.lasts = Microseconds(random.Between(1, 2 * settings.election_timeout_us));
      faults.push_back(cut);
    }
  }
}

void TrySomeAlone(const Settings& settings, Random random, std::vector<Fault>& faults) {
  const auto members = static_cast<std::uint64_t>(settings.nodes - settings.spares);
  if (members == 1 || !random.Chance(1, settings.upgrade == 2 ? 2 : members < 5 ? 10 : 5)) {
    return;
  }
  const std::uint64_t first = random.Below(members);
  const std::uint64_t count = random.Chance(2, 3) ? 1 : 1 + random.Below(members);
  for (std::uint64_t i = 0; i < count; ++i) {
    const std::uint64_t node = 1 + (first + i) % members;
    std::erase_if(faults, [node](const Fault& fault) {
      return RowOf(fault.kind).damages_files && fault.node == node;
    });
    faults.push_back(
        {.kind = FaultKind::kTriedAlone,
         .node = node,
         .lasts = Microseconds(settings.election_timeout_us * Pick(random, {1, 4, 10, 20})),
         .amount = Pick(random, {0, 1, 5, 50})});
    if (const Duration trial = faults.back().lasts; random.Chance(1, 2)) {
      // The others bootstrap before they meet it.
      faults.push_back({.kind = FaultKind::kIsolate, .node = node, .lasts = trial * 3 / 4});
      if (members >= 5) {
        // And they get no origin before they have heard from all.
        faults.push_back(
            {.kind = FaultKind::kIsolate, .node = 1 + node % members, .lasts = trial * 2});
      }
    }
  }
}

void KeepOneAway(const Settings& settings, Random random, std::vector<Fault>& faults) {
  if (settings.nodes < 3 || !random.Chance(1, 5)) {
    return;
  }
  const std::int64_t at_us = random.Between(0, settings.fault_phase_us / 2);
  faults.push_back({.at = SimTime{} + Microseconds(at_us),
                    .kind = FaultKind::kIsolate,
                    .node = 1 + random.Below(static_cast<std::uint64_t>(settings.nodes)),
                    .lasts = Microseconds(settings.fault_phase_us)});
}

void RemoveOneDuringItsSnapshot(Random random, Plan& plan) {
  Settings& settings = plan.settings;
  if (Founders(settings) < 3 || !random.Chance(1, 15)) {
    return;
  }
  settings.entries_retained = 0;
  settings.checkpoint_entries = std::min<std::int64_t>(settings.checkpoint_entries, 20);
  settings.snapshot_part_bytes = 1;
  settings.snapshot_kept_us = settings.snapshot_timeout_us;
  settings.snapshot_log_bytes_max = 512 << 20;
  if (random.Chance(1, 2)) {
    plan.faults.clear();  // so that its leader stays
  }
  const std::uint64_t node = 1 + random.Below(Founders(settings));
  const SimTime leaves = SimTime{} + Microseconds(random.Between(0, settings.fault_phase_us / 3));
  const Duration away = Microseconds(settings.fault_phase_us / 4);
  plan.faults.push_back({.at = leaves, .kind = FaultKind::kIsolate, .node = node, .lasts = away});
  for (const FaultKind kind : {FaultKind::kPause, FaultKind::kLeave}) {
    Fault fault{.at = leaves + away, .kind = kind, .node = node};
    fault.lasts = RowOf(kind).lasts ? Microseconds(settings.snapshot_timeout_us) : Duration();
    fault.trigger = Probe::kSnapshotPartSent;
    plan.faults.push_back(fault);
  }
}

void KeepOneFromTheFounding(const Settings& settings, Random random, std::vector<Fault>& faults) {
  const auto members = static_cast<std::uint64_t>(settings.nodes - settings.spares);
  if (settings.upgrade < 2 || members < 3 || !random.Chance(1, 2)) {
    return;
  }
  faults.push_back(
      {.kind = FaultKind::kIsolate,
       .node = 2 * (1 + random.Below(members / 2)),
       .lasts = Microseconds(settings.election_timeout_us * Pick(random, {5, 10, 20}))});
}

void DuelForLeases(Random random, Plan& plan) {
  if (!random.Chance(1, 8)) {
    return;
  }
  Settings& settings = plan.settings;
  // In some only every other node promises anything.
  settings.lease_reads = random.Child(0).Chance(1, 2) ? 2 : 1;
  settings.clock_drift_ppm = 110'000;
  for (ClockError& clock : plan.clocks) {
    clock.drift_ppm = random.Chance(1, 2) ? 100'000 : -100'000;
  }
  std::erase_if(plan.faults, [](const Fault& fault) { return SetsClocks(fault.kind); });
  const auto members = static_cast<std::uint64_t>(settings.nodes - settings.spares);
  if (members < 3) {
    return;
  }
  const std::int64_t timeout = settings.election_timeout_us;
  const auto add = [&](FaultKind kind, std::int64_t at_us, std::int64_t lasts_us,
                       std::uint64_t node, std::uint64_t peer = 0) {
    plan.faults.push_back({.at = SimTime{} + Microseconds(at_us),
                           .kind = kind,
                           .node = node,
                           .peer = peer,
                           .lasts = Microseconds(lasts_us)});
  };
  for (std::int64_t at_us = random.Between(0, 10 * timeout); at_us < settings.fault_phase_us;
       at_us += random.Between(6 * timeout, 15 * timeout)) {
    if (random.Chance(1, 2)) {
      add(FaultKind::kIsolate, at_us, 2 * timeout, kWhoeverLeads);
      continue;
    }
    // A minority is cut off from the leader, which is most likely one of those named here, and
    // wants to be elected. All that it lacks is one who stands by the leader, until that starts
    // anew and hears from it no more.
    const std::uint64_t last = settings.lease_reads == 2 ? 1 : random.Below(members);
    const std::int64_t restart_us = at_us + random.Between(timeout, 3 * timeout);
    // Who lacks what was committed meanwhile is not elected: nobody writes.
    for (std::int64_t client = 0; client < settings.clients; ++client) {
      plan.faults.push_back(
          {.at = SimTime{} + Microseconds(std::max<std::int64_t>(0, at_us - timeout / 4)),
           .kind = FaultKind::kClientPause,
           .lasts = Microseconds(restart_us - at_us + timeout / 4),
           .client = static_cast<std::uint64_t>(client)});
    }
    for (std::uint64_t i = 1; i <= (members + 1) / 2; ++i) {
      add(FaultKind::kCutLink, at_us, 4 * timeout, kWhoeverLeads, (last + i) % members + 1);
    }
    add(FaultKind::kCutLink, restart_us, timeout, kWhoeverLeads, last + 1);
    add(FaultKind::kCrash, restart_us, timeout / 20, last + 1);
  }
}

void OvertakeLeaders(Random random, Plan& plan) {
  Settings& settings = plan.settings;
  if (settings.nodes - settings.spares < 3 || !random.Chance(1, 10)) {
    return;
  }
  const std::int64_t timeout = settings.election_timeout_us;
  settings.entries_retained = 0;
  settings.session_permille = 1000;
  settings.in_flight_max = 16;
  settings.attempt_timeout_us = 20 * timeout;  // nobody brings the others the same commands
  const auto add = [&](FaultKind kind, std::int64_t at_us, std::int64_t lasts_us) {
    plan.faults.push_back({.at = SimTime{} + Microseconds(at_us),
                           .kind = kind,
                           .node = kWhoeverLeads,
                           .lasts = Microseconds(lasts_us)});
  };
  for (std::int64_t at_us = random.Between(2 * timeout, 10 * timeout);
       at_us < settings.fault_phase_us; at_us += random.Between(10 * timeout, 40 * timeout)) {
    const std::int64_t back_us = at_us + random.Between(3 * timeout, 6 * timeout);
    add(FaultKind::kIsolate, at_us, back_us - at_us);
    for (std::int64_t i = 0; i < 4 * settings.clients; ++i) {
      plan.operations.push_back(
          {.at = SimTime{} + Microseconds(at_us + random.Between(1, timeout / 2)),
           .client = static_cast<std::uint64_t>(i % settings.clients),
           .action = ClientAction::kPut,
           .keys = {random.Below(static_cast<std::uint64_t>(settings.keys))}});
    }
    add(FaultKind::kCheckpoint, back_us - timeout / 2, 0);
    plan.faults.push_back({.at = SimTime{} + Microseconds(back_us + random.Between(1, 2 * timeout)),
                           .kind = FaultKind::kCrashAll,
                           .lasts = Microseconds(timeout / 10)});
  }
}

void LetFaultsLast(Random random, Plan& plan) {
  if (!random.Chance(1, 6)) {
    return;
  }
  Settings& settings = plan.settings;
  settings.in_order = 1;
  settings.tail_permille = settings.loss_permille = settings.late_copy_permille = 0;
  settings.duplicate_permille = settings.stray_permille = settings.disk_stall_permille = 0;
  settings.mangle_permille = 0;
  if (random.Chance(1, 2)) {
    NarrowLinks(random.Child(0), plan);
  }
  std::erase_if(plan.faults, [](const Fault& fault) {
    return fault.kind != FaultKind::kPrefer && fault.kind != FaultKind::kTransfer &&
           fault.kind != FaultKind::kCheckpoint;
  });
  const auto members = static_cast<std::uint64_t>(settings.nodes - settings.spares);
  if (members < 3) {
    return;
  }
  const std::int64_t timeout = settings.election_timeout_us;
  const std::int64_t lasts_us = settings.fault_phase_us / Pick(random, {1, 2, 4});
  for (std::int64_t at_us = Pick(random, {0, 6 * timeout}); at_us < settings.fault_phase_us;
       at_us += lasts_us) {
    // The last ones after a turn of the table are those whom it strikes.
    const std::uint64_t turn = random.Below(members);
    const std::uint64_t majority = members / 2 + 1;
    if (random.Chance(1, 2)) {
      // Somebody prefers one of them, who may reach the leader and not much else.
      plan.faults.push_back({.at = SimTime{} + Microseconds(at_us),
                             .kind = FaultKind::kPrefer,
                             .node = 1 + (majority + turn) % members});
    }
    for (std::uint64_t i = majority; i < members; ++i) {
      for (std::uint64_t j = 0; j < i; ++j) {
        if (random.Chance(2, 3)) {
          plan.faults.push_back({.at = SimTime{} + Microseconds(at_us),
                                 .kind = FaultKind::kCutLink,
                                 .node = 1 + (i + turn) % members,
                                 .peer = 1 + (j + turn) % members,
                                 .lasts = Microseconds(lasts_us * 9 / 10)});
        }
      }
    }
  }
}

void SlowDownAllDisks(Random random, Plan& plan) {
  if (!random.Chance(1, 40) || plan.settings.link_bytes_per_second != 0) {
    return;
  }
  Settings& settings = plan.settings;
  const std::int64_t sync_us = settings.election_timeout_us * Pick(random, {11, 21, 30}) / 10;
  settings.disk_stall_timeout_us = std::max(settings.disk_stall_timeout_us, 3 * sync_us);
  plan.faults.clear();
  for (std::uint64_t node = 1; node <= static_cast<std::uint64_t>(settings.nodes); ++node) {
    plan.faults.push_back(
        {.kind = FaultKind::kSlowDisk, .node = node, .lasts = kForever, .amount = sync_us});
  }
}

void KeepMinorityFaulty(Random random, Plan& plan) {
  using enum FaultKind;
  static constexpr FaultKind kKinds[] = {kCrash,  kPause,     kIsolate, kOneWay,
                                         kOneWay, kDiskStall, kCutLink, kCutLink};
  const Settings& settings = plan.settings;
  const bool has_lasting = std::any_of(plan.faults.begin(), plan.faults.end(),
                                       [](const Fault& fault) { return fault.lasts == kForever; });
  if (Minority(settings) == 0 || has_lasting || !random.Chance(2, 3)) {
    return;
  }
  const std::uint64_t members = Founders(settings);
  const std::uint64_t count = 1 + random.Below(Minority(settings));
  const std::uint64_t first = random.Below(members);
  const auto member = [&](std::uint64_t position) { return 1 + (first + position) % members; };
  for (std::uint64_t i = 0; i < count; ++i) {
    Fault fault{.at = SimTime{} + Microseconds(settings.fault_phase_us - 1 -
                                               random.Between(0, settings.fault_phase_us / 4)),
                .kind = kKinds[random.Below(std::size(kKinds))],
                .node = member(i),
                .lasts = kForever};
    if (fault.kind == kOneWay) {
      const std::uint64_t alone = std::uint64_t{1} << (std::exchange(fault.node, 1) - 1);
      fault.group = random.Chance(1, 2) ? alone : (std::uint64_t{1} << settings.nodes) - 1 - alone;
    } else if (fault.kind != kCutLink && count == 1 && random.Chance(1, 3)) {
      fault.node = kWhoeverLeads;
    }
    if (fault.kind != kCutLink) {
      plan.faults.push_back(fault);
    }
    // The last member keeps all its links.
    for (std::uint64_t j = count; fault.kind == kCutLink && j + 1 < members; ++j) {
      if (j == count || random.Chance(1, 2)) {
        fault.peer = member(j);
        plan.faults.push_back(fault);
      }
    }
  }
}

void ShortenQueues(Random random, Plan& plan) {
  const bool narrows = std::any_of(plan.faults.begin(), plan.faults.end(), [](const Fault& fault) {
    return fault.kind == FaultKind::kNarrowLink;
  });
  if (narrows && random.Chance(1, 3)) {
    plan.settings.link_queue_bytes = Pick(random, {500, 5'000});
  }
}

void CorrelateFaults(const Settings& settings, Random random, std::vector<Fault>& faults) {
  std::vector<Fault> copies;
  for (const Fault& fault : faults) {
    const FaultRow& row = RowOf(fault.kind);
    if (!row.harms_node || row.damages_files || row.is_beyond_model ||
        !random.Child(static_cast<std::uint64_t>(fault.kind)).Chance(1, 6)) {
      continue;
    }
    for (std::uint64_t node = 1; node <= static_cast<std::uint64_t>(settings.nodes); ++node) {
      if (node != fault.node && random.Chance(1, 2)) {
        Fault& copy = copies.emplace_back(fault);
        copy.node = node;
        copy.at = copy.at + Microseconds(random.Between(0, settings.election_timeout_us));
      }
    }
  }
  faults.insert(faults.end(), copies.begin(), copies.end());
}

void AddUsers(Random random, Plan& plan) {
  Settings& settings = plan.settings;
  if (settings.upgrade != 0 || !random.Chance(1, 5)) {
    return;
  }
  settings.auth = settings.spares == 0 && settings.repair == 0 ? random.Between(1, 2) : 1;
  settings.jwt = random.Chance(1, 4) ? 1 : 0;
  const bool has_alarms = random.Chance(1, 5);
  if (has_alarms) {
    plan.operations.clear();
  }
  const std::int64_t end_us = settings.fault_phase_us + 16 * settings.election_timeout_us;
  const auto add = [&](ClientAction action, std::int64_t gap_us) {
    for (std::int64_t at_us = random.Between(0, gap_us); at_us < end_us;
         at_us += 1 + random.Between(0, gap_us)) {
      plan.operations.push_back(
          {.at = SimTime{} + Microseconds(at_us),
           .client = random.Below(static_cast<std::uint64_t>(settings.clients)),
           .action = action,
           .keys = {0}});
    }
  };
  add(ClientAction::kAuthAdmin, Pick(random, {300'000, 1'500'000}));
  add(ClientAction::kAuthUser, Pick(random, {300'000, 1'000'000}));
  if (has_alarms) {
    add(ClientAction::kAlarm, 3'000'000);
  }
}

void ShrinkBounds(Random random, Plan& plan) {
  Settings& settings = plan.settings;
  if (std::any_of(plan.operations.begin(), plan.operations.end(),
                  [](const PlannedOperation& each) { return RowOf(each.action).is_script(); })) {
    ShrinkResponses(random.Child(0), plan);  // scripts expect the other limits of a server
    return;
  }
  if (settings.own_limits == 2) {
    settings.own_limits = 3;
  }
  // The first release applies other bounds.
  if (settings.upgrade != 0 || !random.Chance(1, 3)) {
    return;
  }
  const std::int64_t value = settings.value_bytes + 10;
  settings.session_permille = 1000;
  settings.sessions_max =
      Pick(random, {settings.clients, settings.clients + 1, settings.sessions_max});
  settings.unacknowledged_replies_max = Pick(random, {1, 2, 8});
  settings.unacknowledged_reply_bytes_max = Pick(random, {500, 4 << 20});
  settings.kept_reply_bytes_max = Pick(random, {1, 300 + value, 17 << 20});
  settings.kept_replies_bytes_max = Pick(random, {1, 4 * (300 + value), 64 << 20});
  settings.reply_bytes_max = Pick(random, {value, 3 * value, 256 << 20});
  RemoveDrills(plan);
}

}  // namespace lockstep::sim
