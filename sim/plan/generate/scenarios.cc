// Combinations of faults that would hardly ever coincide by chance, and plans that focus on one feature. Each function
// decides randomly whether it applies to a plan.

#include <algorithm>
#include <utility>

#include "sim/base/pick.h"
#include "sim/plan/generate/draft.h"
#include "sim/workload/actions.h"

namespace lockstep::sim::generate {
namespace {

using enum FaultKind;

bool SetsClocks(FaultKind kind) {
  return kind == kClockJump || kind == kClockStepBack || kind == kClockStall || kind == kClockDrift;
}

// Estimates the clients' write rate without faults.
std::int64_t BytesPerSecond(const Draft& plan) {
  const auto writes = std::ranges::count_if(plan.operations, [](const PlannedOperation& each) {
    return each.action != ClientAction::kGet;
  });
  const std::int64_t seconds = 1 + plan.settings.fault_phase_us / 1'000'000;
  return 2 * writes * plan.settings.value_bytes / seconds;  // some write two keys
}

// Simulates links between sites, with values that saturate them. Messages are dropped only by the sender's queue.
void NarrowLinks(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  // Use the server's defaults: timeouts shorter than an append's transmission cause needless retransmissions.
  settings.heartbeat_interval_us = 100'000;
  settings.election_timeout_us = 1'000'000;
  settings.retransmit_timeout_us = 500'000;
  settings.snapshot_timeout_us = 5'000'000;
  settings.snapshot_kept_us = 60'000'000;
  settings.disk_stall_timeout_us = 5'000'000;
  settings.value_bytes = Pick(random, {1'000, 8'000, 40'000});
  settings.link_bytes_per_second = std::max(2 * BytesPerSecond(plan), std::int64_t{400'000});
  // The server's queue holds more than any leader keeps in flight.
  settings.link_queue_bytes =
      std::max(Pick(random, {1 << 20, 8 << 20, 32 << 20}), 2 * settings.link_bytes_per_second);
  settings.reports_losses = 1;
  // A retry resends the whole request, so quick retries saturate any link.
  settings.attempt_timeout_us = std::max(settings.attempt_timeout_us, std::int64_t{5'000'000});
  settings.patience_us = std::max(settings.patience_us, settings.attempt_timeout_us);
  if (random.Chance(1, 2)) {
    settings.delay_min_us = settings.election_timeout_us / Pick(random, {10, 5});
    // One entry per round trip could not keep up with the clients' retries.
    settings.own_limits = 0;
  }
  settings.append_entries_max = 256;
  settings.append_bytes_max = 1 << 20;
  settings.appends_in_flight_max = 64;
  settings.uncommitted_bytes_max = 64 << 20;
  settings.snapshot_part_bytes = Pick(random, {10'000, 1 << 20});
  settings.snapshot_bytes_per_second = 32 << 20;
}

// Drills apply the log with the default kv::Bounds.
void RemoveDrills(Draft& plan) {
  std::erase_if(plan.faults, [](const Fault& fault) { return RowOf(fault.kind).is_drill; });
}

// Limits a response to about one key. Removes the scripts that cannot paginate.
void ShrinkResponses(Random random, Draft& plan) {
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

// Stops the clocks of some isolated leaders. Such a leader cannot step down by check-quorum (§6.2), so only the quorum
// round of each read keeps it from returning stale data.
void StallSomeIsolatedLeaders(Random random, Draft& plan) {
  for (Fault fault : std::vector(plan.faults)) {
    if (fault.kind == kIsolate && fault.node == kCurrentLeader && random.Chance(1, 3)) {
      fault.kind = kClockStall;
      plan.faults.push_back(fault);
    }
  }
}

// Cuts the power during the start after a failed sync. That start reads data that may never have reached the disk, and
// only a power cut reveals whether the node relies on it.
void CrashInStartsAfterFailedSyncs(Random random, Draft& plan) {
  for (Fault fault : std::vector(plan.faults)) {
    if (fault.kind == kSyncError && random.Chance(2, 3)) {
      fault.kind = kCrashInStart;
      fault.at =
          fault.at + Microseconds(fault.lasts.ns / 1000 * 3 / 4);  // the node is down by then
      fault.amount = random.Between(1, 60);
      plan.faults.push_back(fault);
    }
  }
}

// Loses a node permanently just before the faults end, so that some clusters must elect a leader without it.
void LoseNodeBeforeHealing(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (plan.victims.empty() || !random.Chance(1, 5)) {
    return;
  }
  const std::int64_t at_us =
      settings.fault_phase_us * 9 / 10 + random.Between(0, settings.fault_phase_us / 10 - 1);
  plan.Add(kWipe, at_us, plan.victims[random.Below(plan.victims.size())],
           settings.election_timeout_us);
}

// Cuts the power during some nodes' first start, while they create their files.
void CrashInFirstStarts(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (!random.Chance(1, 4)) {
    return;
  }
  for (std::uint64_t id = 1; id <= plan.nodes(); ++id) {
    if (random.Chance(1, 2)) {
      const std::int64_t change = random.Between(1, 60);
      plan.Add(kCrashInStart, 0, id, random.Between(1, 2 * settings.election_timeout_us)).amount =
          change;
    }
  }
}

// Runs some machines as single-node clusters before they start with the others. The others wait until such a machine is
// wiped, so it must not be lost permanently before that.
void AddStandaloneRuns(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  const std::uint64_t members = InitialMemberCount(settings);
  if (members == 1 || !random.Chance(1, members < 5 ? 10 : 5)) {
    return;
  }
  const std::uint64_t first = random.Below(members);
  const std::uint64_t count = random.Chance(2, 3) ? 1 : 1 + random.Below(members);
  for (std::uint64_t i = 0; i < count; ++i) {
    const std::uint64_t node = 1 + (first + i) % members;
    std::erase_if(plan.faults, [node](const Fault& fault) {
      return RowOf(fault.kind).corrupts_files && fault.node == node;
    });
    const std::int64_t trial_us = settings.election_timeout_us * Pick(random, {1, 4, 10, 20});
    plan.Add(kRunStandalone, 0, node, trial_us).amount = Pick(random, {0, 1, 5, 50});
    if (random.Chance(1, 2)) {
      // The others bootstrap before they reach this node.
      plan.Add(kIsolate, 0, node, trial_us * 3 / 4);
      if (members >= 5) {
        // They get no origin until they have heard from all members.
        plan.Add(kIsolate, 0, 1 + node % members, trial_us * 2);
      }
    }
  }
}

// Isolates one node for so long that it has much to catch up on when the faults end.
void AddLongIsolation(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (settings.nodes < 3 || !random.Chance(1, 5)) {
    return;
  }
  const std::int64_t at_us = random.Between(0, settings.fault_phase_us / 2);
  plan.Add(kIsolate, at_us, 1 + random.Below(plan.nodes()), settings.fault_phase_us);
}

// In some runs a member is isolated until it needs a snapshot, and is removed while it receives one.
void RemoveMemberDuringSnapshot(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  if (InitialMemberCount(settings) < 3 || !random.Chance(1, 15)) {
    return;
  }
  settings.entries_retained = 0;
  settings.checkpoint_entries = std::min<std::int64_t>(settings.checkpoint_entries, 20);
  settings.snapshot_part_bytes = 1;
  settings.snapshot_kept_us = settings.snapshot_timeout_us;
  settings.snapshot_log_bytes_max = 512 << 20;
  if (random.Chance(1, 2)) {
    plan.faults.clear();  // keeps the leader stable
  }
  const std::uint64_t node = 1 + random.Below(InitialMemberCount(settings));
  const std::int64_t leaves_us = random.Between(0, settings.fault_phase_us / 3);
  const std::int64_t away_us = settings.fault_phase_us / 4;
  plan.Add(kIsolate, leaves_us, node, away_us);
  for (const FaultKind kind : {kPause, kLeave}) {
    plan.Add(kind, leaves_us + away_us, node, settings.snapshot_timeout_us).trigger =
        Probe::kSnapshotChunkSent;
  }
}

// Isolates a node of the previous release during the bootstrap, so that it cannot report which commands it supports.
void IsolateOldReleaseAtBootstrap(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  const std::uint64_t members = InitialMemberCount(settings);
  if (settings.upgrade != 2 || members < 3 || !random.Chance(1, 2)) {
    return;
  }
  const std::uint64_t node = 2 * (1 + random.Below(members / 2));
  plan.Add(kIsolate, 0, node, settings.election_timeout_us * Pick(random, {5, 10, 20}));
}

// Focuses some runs on leader leases: all clocks drift almost as far as the bound allows, and leadership is challenged
// repeatedly while a lease may be valid.
void StressLeaderLeases(Random random, Draft& plan) {
  if (!random.Chance(1, 8)) {
    return;
  }
  Settings& settings = plan.settings;
  // In some runs only every other node honors leases.
  settings.lease_reads = random.Child(0).Chance(1, 2) ? 2 : 1;
  settings.clock_drift_ppm = 110'000;
  for (ClockError& clock : plan.clocks) {
    clock.drift_ppm = random.Chance(1, 2) ? 100'000 : -100'000;
  }
  std::erase_if(plan.faults, [](const Fault& fault) { return SetsClocks(fault.kind); });
  const std::uint64_t members = InitialMemberCount(settings);
  if (members < 3) {
    return;
  }
  const std::int64_t timeout = settings.election_timeout_us;
  for (std::int64_t at_us = random.Between(0, 10 * timeout); at_us < settings.fault_phase_us;
       at_us += random.Between(6 * timeout, 15 * timeout)) {
    if (random.Chance(1, 2)) {
      plan.Add(kIsolate, at_us, kCurrentLeader, 2 * timeout);
      continue;
    }
    // A minority is cut off from the leader, which is probably one of the peers named here, and campaigns. It lacks
    // only the vote of one follower, which then restarts and loses contact with the leader.
    const std::uint64_t last = settings.lease_reads == 2 ? 1 : random.Below(members);
    const std::int64_t restart_us = at_us + random.Between(timeout, 3 * timeout);
    // Pause the clients, because a candidate that misses committed entries cannot win.
    for (std::int64_t client = 0; client < settings.clients; ++client) {
      plan.Add(kClientPause, std::max<std::int64_t>(0, at_us - timeout / 4), 1,
               restart_us - at_us + timeout / 4)
          .client = static_cast<std::uint64_t>(client);
    }
    for (std::uint64_t i = 1; i <= (members + 1) / 2; ++i) {
      plan.Add(kCutLink, at_us, kCurrentLeader, 4 * timeout).peer = (last + i) % members + 1;
    }
    plan.Add(kCutLink, restart_us, kCurrentLeader, timeout).peer = last + 1;
    plan.Add(kCrash, restart_us, last + 1, timeout / 20);
  }
}

// In some runs, isolated leaders accept many commands that they cannot commit, while the others commit a few and
// compact their logs immediately. The old leader then receives a snapshot that ends before its own log does, and loses
// power before the rest of that log is overwritten.
void OvertakeLeaders(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  if (settings.nodes - settings.spares < 3 || !random.Chance(1, 10)) {
    return;
  }
  const std::int64_t timeout = settings.election_timeout_us;
  settings.entries_retained = 0;
  settings.session_permille = 1000;
  settings.in_flight_max = 16;
  settings.attempt_timeout_us = 20 * timeout;  // no client retries at the other nodes
  for (std::int64_t at_us = random.Between(2 * timeout, 10 * timeout);
       at_us < settings.fault_phase_us; at_us += random.Between(10 * timeout, 40 * timeout)) {
    const std::int64_t back_us = at_us + random.Between(3 * timeout, 6 * timeout);
    plan.Add(kIsolate, at_us, kCurrentLeader, back_us - at_us);
    for (std::int64_t i = 0; i < 4 * settings.clients; ++i) {
      const std::int64_t after_us = random.Between(1, timeout / 2);
      plan.Add(ClientAction::kPut, at_us + after_us, random).client =
          static_cast<std::uint64_t>(i % settings.clients);
    }
    plan.Add(kCheckpoint, back_us - timeout / 2, kCurrentLeader);
    plan.Add(kCrashAll, back_us + random.Between(1, 2 * timeout), 1, timeout / 10);
  }
}

// Gives some runs only a few long faults: partial partitions that leave a majority connected. That majority must make
// progress without wasted work.
void AddLongPartialPartitions(Random random, Draft& plan) {
  if (!random.Chance(1, 6)) {
    return;
  }
  Settings& settings = plan.settings;
  settings.in_order = 1;
  settings.tail_permille = settings.loss_permille = settings.late_copy_permille = 0;
  settings.duplicate_permille = settings.stray_permille = settings.disk_stall_permille = 0;
  settings.reset_permille = 0;
  settings.mangle_permille = 0;
  if (random.Chance(1, 2)) {
    NarrowLinks(random.Child(0), plan);
  }
  std::erase_if(plan.faults, [](const Fault& fault) {
    return fault.kind != kPrefer && fault.kind != kTransfer && fault.kind != kCheckpoint;
  });
  const std::uint64_t members = InitialMemberCount(settings);
  if (members < 3) {
    return;
  }
  const std::int64_t timeout = settings.election_timeout_us;
  if (settings.backlog_bytes_max < Settings().backlog_bytes_max) {
    settings.disk_stall_timeout_us = 6 * timeout;
    plan.Add(kStateStall, 3 * timeout, kCurrentLeader, settings.fault_phase_us);
  }
  const std::int64_t lasts_us = settings.fault_phase_us / Pick(random, {1, 2, 4});
  for (std::int64_t at_us = Pick(random, {0, 6 * timeout}); at_us < settings.fault_phase_us;
       at_us += lasts_us) {
    // The members are rotated by `turn`, and the last ones lose links.
    const std::uint64_t turn = random.Below(members);
    const std::uint64_t majority = members / 2 + 1;
    if (random.Chance(1, 2)) {
      // Raise the priority of one of them, which may reach the leader but few other nodes.
      plan.Add(kPrefer, at_us, 1 + (majority + turn) % members);
    }
    for (std::uint64_t i = majority; i < members; ++i) {
      for (std::uint64_t j = 0; j < i; ++j) {
        if (random.Chance(2, 3)) {
          plan.Add(kCutLink, at_us, 1 + (i + turn) % members, lasts_us * 9 / 10).peer =
              1 + (j + turn) % members;
        }
      }
    }
  }
}

// Gives some runs a single fault: from the start, every sync of every node takes longer than an election timeout. A
// leader must still be elected and commit.
void SlowDownAllDisks(Random random, Draft& plan) {
  if (!random.Chance(1, 40) || plan.settings.link_bytes_per_second != 0) {
    return;
  }
  Settings& settings = plan.settings;
  const std::int64_t sync_us = settings.election_timeout_us * Pick(random, {11, 21, 30}) / 10;
  settings.disk_stall_timeout_us = std::max(settings.disk_stall_timeout_us, 3 * sync_us);
  // With a few entries for each sync, a new leader would need minutes to replicate its predecessor's log.
  const Settings defaults;
  for (const auto limit : {&Settings::append_entries_max, &Settings::append_bytes_max,
                           &Settings::appends_in_flight_max, &Settings::own_limits}) {
    settings.*limit = defaults.*limit;
  }
  plan.faults.clear();
  for (std::uint64_t node = 1; node <= plan.nodes(); ++node) {
    plan.faults.push_back({.kind = kSlowDisk, .node = node, .lasts = kForever, .amount = sync_us});
  }
}

// Gives some runs with backups a single fault: state.db is corrupted after the last write. In a busy cluster, a
// checkpoint would overwrite the page or find the corruption before a backup does.
void CorruptIdleMember(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (settings.backup_interval_us == 0 || plan.victims.empty() || !random.Chance(1, 3)) {
    return;
  }
  std::erase_if(plan.operations, [&](const PlannedOperation& each) {
    return each.at > SimTime{} + Microseconds(settings.fault_phase_us / 2);
  });
  plan.faults.clear();
  for (int i = 0; i < 3; ++i) {
    plan.Add(kGarbagePage, settings.fault_phase_us - 1, plan.victims.front()).amount =
        random.Between(0, 999);
  }
}

// In some runs with narrow links, limits the send queue to a few messages. Senders then drop appends themselves, and
// must resume at the gap.
void ShortenQueues(Random random, Draft& plan) {
  if (HasFault(plan, kNarrowLink) && random.Chance(1, 3)) {
    plan.settings.link_queue_bytes = Pick(random, {500, 5'000});
  }
}

// Gives some runs users, roles and an administrator who keeps changing them. A few of these have alarms instead of the
// other workloads.
void AddUsers(Random random, Draft& plan) {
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
      plan.Add(action, at_us, random).keys = {0};
    }
  };
  add(ClientAction::kAuthAdmin, Pick(random, {300'000, 1'500'000}));
  add(ClientAction::kAuthUser, Pick(random, {300'000, 1'000'000}));
  if (has_alarms) {
    add(ClientAction::kAlarm, 3'000'000);
  }
  if (random.Chance(1, 2)) {
    add(ClientAction::kAuthTenant, Pick(random, {1'000'000, 4'000'000}));
  }
}

// In some runs, lowers the limits of requests, sessions and responses so far that clients reach them.
void ShrinkBounds(Random random, Draft& plan) {
  Settings& settings = plan.settings;
  if (std::ranges::any_of(plan.operations, [](const PlannedOperation& each) {
        return RowOf(each.action).is_script();
      })) {
    ShrinkResponses(random.Child(0), plan);  // scripts need the other default limits
    return;
  }
  if (settings.own_limits == 2) {
    settings.own_limits = 3;
  }
  if (!random.Chance(1, 3)) {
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

}  // namespace

void AddScenarios(const Random& seed, Draft& plan) {
  StallSomeIsolatedLeaders(seed.Child(kStalledLeaders), plan);
  CrashInStartsAfterFailedSyncs(seed.Child(kCutsAfterFailedSyncs), plan);
  LoseNodeBeforeHealing(seed.Child(kNodeLossBeforeHealing), plan);
  CrashInFirstStarts(seed.Child(kFirstStarts), plan);
  AddLongIsolation(seed.Child(kLongIsolation), plan);
  IsolateOldReleaseAtBootstrap(seed.Child(kUpgrade).Child(1), plan);
  AddStandaloneRuns(seed.Child(kStandaloneRuns), plan);
  if (plan.is_benchmark) {
    return StressLeaderLeases(seed.Child(kLeaderLeases), plan);
  }
  RemoveMemberDuringSnapshot(seed.Child(kLongIsolation).Child(0), plan);
  DrawMembership(seed.Child(kMembership), plan);
  StressLeaderLeases(seed.Child(kLeaderLeases), plan);
  OvertakeLeaders(seed.Child(kOvertakenLeaders), plan);
  AddLongPartialPartitions(seed.Child(kLastingFaults), plan);
  SlowDownAllDisks(seed.Child(kLastingFaults).Child(2), plan);
  AddUsers(seed.Child(kUsers), plan);
  CorruptIdleMember(seed.Child(kLastingFaults).Child(3), plan);
  ShrinkBounds(seed.Child(kBounds), plan);
  ShortenQueues(seed.Child(kLastingFaults).Child(1), plan);
}

void KeepMinorityFaulty(Random random, Draft& plan) {
  // Partial failures are the hardest: the node still responds to some peers.
  static constexpr FaultKind kKinds[] = {kCrash,   kPause,     kIsolate,   kOneWay,
                                         kOneWay,  kDiskStall, kDiskStall, kDiskStall,
                                         kCutLink, kCutLink,   kCutLink};
  const Settings& settings = plan.settings;
  const bool has_lasting =
      std::ranges::any_of(plan.faults, [](const Fault& fault) { return fault.lasts == kForever; });
  if (Minority(settings) == 0 || has_lasting || !random.Chance(3, 4)) {
    return;
  }
  const std::uint64_t members = InitialMemberCount(settings);
  const std::uint64_t count =
      random.Chance(1, 2) ? Minority(settings) : 1 + random.Below(Minority(settings));
  const std::uint64_t first = random.Below(members);
  const auto member = [&](std::uint64_t position) { return 1 + (first + position) % members; };
  for (std::uint64_t i = 0; i < count; ++i) {
    Fault fault{.at = SimTime{} + Microseconds(settings.fault_phase_us - 1 -
                                               random.Between(0, settings.fault_phase_us / 4)),
                .kind = kKinds[random.Below(std::size(kKinds))],
                .node = member(i),
                .lasts = kForever};
    if (fault.kind == kCutLink && random.Chance(2, 3)) {
      // Make the poorly connected node the leader.
      plan.Add(kTransfer,
               std::max<std::int64_t>(0, fault.at.ns / 1000 - settings.election_timeout_us / 2),
               fault.node);
    }
    if (fault.kind == kOneWay) {
      const std::uint64_t alone = std::uint64_t{1} << (std::exchange(fault.node, 1) - 1);
      fault.group = random.Chance(1, 2) ? alone : (std::uint64_t{1} << settings.nodes) - 1 - alone;
    } else if (fault.kind != kCutLink && count == 1 && random.Chance(1, 3)) {
      fault.node = kCurrentLeader;
    }
    if (fault.kind != kCutLink) {
      plan.faults.push_back(fault);
    }
    // The last member keeps all its links.
    for (std::uint64_t j = count; fault.kind == kCutLink && j + 1 < members; ++j) {
      if (j == count || random.Chance(3, 4)) {
        fault.peer = member(j);
        plan.faults.push_back(fault);
      }
    }
  }
}

}  // namespace lockstep::sim::generate
