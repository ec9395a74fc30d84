#include "sim/plan/generate/draw.h"

#include <algorithm>
#include <optional>

#include "core/base/buggify.h"
#include "core/random.h"
#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/plan/generate/draft.h"

namespace lockstep::sim {
namespace generate {
namespace {

// The factors of a dense plan.
constexpr std::int64_t kDurationDivisor = 4;
constexpr std::int64_t kFaultRateFactor = 3;
constexpr std::int64_t kLoadDivisor = 2;

// The parameters of a benchmark plan that do not come from the seed.
struct BenchmarkShape {
  std::int64_t nodes;
  std::int64_t operations_per_second;
};

Settings DrawSettings(const Random& seed, const std::optional<BenchmarkShape>& benchmark,
                      bool is_dense) {
  Settings settings;
  Random shape = seed.Child(kShape);
  settings.nodes = Pick(shape, {1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7});
  if (benchmark.has_value()) {
    settings.nodes = benchmark->nodes;
  }
  // Half of the clusters may get spare machines for membership changes.
  if (Random operators = seed.Child(kOperators); !benchmark.has_value() && operators.Chance(1, 2)) {
    settings.spares = std::min<std::int64_t>(operators.Between(0, 3), 9 - settings.nodes);
    settings.nodes += settings.spares;
    settings.repair = seed.Child(kRepair).Chance(1, 2) ? 1 : 0;
  }
  settings.clients = shape.Between(2, 8);
  settings.keys = Pick(shape, {1, 3, 5, 10});
  settings.fault_phase_us =
      shape.Between(15'000'000, 40'000'000) / (is_dense ? kDurationDivisor : 1);
  settings.client_queue_max = is_dense ? 3 : kMany;

  Random raft = seed.Child(kRaftSettings);
  settings.election_timeout_us = Pick(raft, {150'000, 300'000, 500'000, 1'000'000});
  const std::int64_t heartbeats = raft.Between(3, is_dense ? 4 : 10);
  settings.heartbeat_interval_us = settings.election_timeout_us / heartbeats;
  settings.retransmit_timeout_us = settings.election_timeout_us / Pick(raft, {1, 2, 4});
  settings.snapshot_timeout_us = settings.election_timeout_us * Pick(raft, {2, 4, 8});
  if (raft.Chance(1, 2)) {
    settings.append_entries_max = Pick(raft, {1, 2, 8, 64});
    settings.append_bytes_max = Pick(raft, {1, 200, 4096, 1 << 20});
    settings.appends_in_flight_max = Pick(raft, {1, 2, 8, 64});
  }
  if (raft.Chance(1, 4)) {
    settings.uncommitted_bytes_max = Pick(raft, {100, 1000, 10'000});
  }
  if (raft.Chance(2, 3)) {
    settings.checkpoint_entries = Pick(raft, {1, 2, 5, 20, 100});
    settings.entries_retained = Pick(raft, {0, 1, 5, 50, 10'000});
  }
  if (raft.Chance(1, 8)) {
    settings.pending_requests_max = Pick(raft, {1, 3, 10});
  }

  Random net = seed.Child(kNetworkSettings);
  const std::int64_t timeout = settings.election_timeout_us;
  settings.delay_min_us = net.Between(20, 500);
  settings.delay_spread_us = Pick(net, {0, 200, 2'000, timeout / 40, timeout / 15});
  if (net.Chance(1, 2)) {
    settings.tail_permille = net.Between(1, 50);
    settings.delay_tail_us = Pick(net, {timeout / 4, timeout, 4 * timeout});
  }
  settings.loss_permille = net.Chance(1, 2) ? net.Between(1, 100) : 0;
  settings.duplicate_permille = net.Chance(1, 2) ? net.Between(1, 200) : 0;
  settings.in_order = net.Chance(1, 3) ? 1 : 0;
  settings.cut_loses_in_flight = net.Chance(1, 2) ? 1 : 0;
  settings.codec_permille = net.Chance(1, 2) ? Pick(net, {20, 100, 1000}) : 0;
  settings.mangle_permille = net.Chance(1, 2) ? net.Between(1, 50) : 0;
  settings.stray_permille = net.Chance(1, 3) ? Pick(net, {5, 50, 200}) : 0;

  settings.reports_losses = net.Child(0).Between(0, 3) % 3;
  if (Random resets = net.Child(30); resets.Chance(1, 3)) {
    settings.reset_permille = Pick(resets, {5, 50});
  }
  if (net.Chance(1, 2)) {
    settings.late_copy_permille = Pick(net, {5, 20, 100});
    settings.late_copy_us = timeout * Pick(net, {4, 10, 30});
  }

  Random disk = seed.Child(kDiskSettings);
  settings.disk_min_us = disk.Between(20, 200);
  settings.disk_spread_us = Pick(disk, {0, 300, 3'000, timeout / 40});
  if (disk.Chance(1, 3)) {
    settings.disk_stall_permille = disk.Between(1, 20);
    settings.disk_stall_us = Pick(disk, {timeout / 4, timeout, 3 * timeout});
  }
  Random sectors = seed.Child(kDiskSettings).Child(0);
  settings.sector_bytes = Pick(sectors, {512, 4096});
  settings.page_bytes = Pick(disk, {512, 1024, 4096});
  if (disk.Chance(1, 2)) {
    // This exceeds the occasional stalls configured above.
    settings.disk_stall_timeout_us = timeout * Pick(disk, {6, 12});
  }

  Random work = seed.Child(kOperations).Child(0);
  settings.attempt_timeout_us = timeout * Pick(work, {1, 2, 4, 20});
  settings.patience_us = timeout * Pick(work, {3, 10, 20});
  settings.session_permille = Pick(work, {0, 500, 1000, 1000});
  settings.session_ttl_us = Pick(work, {2 * timeout, 10 * timeout, 60'000'000, 60'000'000});
  settings.value_bytes = Pick(work, {0, 16, 80, 300});
  settings.reads_wait = Pick(work, {0, 0, 1, 2});
  settings.in_flight_max = Pick(work, {1, 1, 2, 4, 16, 64});
  settings.session_owner_bytes = Pick(work, {0, 5, kSessionOwnerBytesMax});

  if (Random api = seed.Child(kOperations).Child(3); !benchmark.has_value()) {
    settings.history_etcd_permille = Pick(api, {0, 300, 700});
  }

  Random reads = seed.Child(kReads);
  settings.lease_reads = Pick(reads, {0, 0, 1, 1, 1, 2});
  settings.clock_drift_ppm = Pick(reads, {100, 10'000, 200'000});  // see DrawClocks()
  settings.fast_failover = Pick(reads, {0, 1, 2, 2});
  settings.early_election = Pick(reads, {0, 1, 1});

  settings.own_limits = seed.Child(kOwnLimits).Chance(1, 2) ? 2 : 0;
  if (Random upgrade = seed.Child(kUpgrade); upgrade.Chance(1, 8)) {
    settings.upgrade = Pick(upgrade, {1, 2, 2});
  }

  if (Random window = seed.Child(kStore).Child(21); window.Chance(1, 2)) {
    settings.renewal_window_us = Pick(window, {100'000, 1'000'000, 3'000'000});
  }

  // Half of the runs have automatic compaction.
  Random store = seed.Child(kStore);
  settings.forward_permille = Pick(store, {0, 300, 1000});
  settings.history_age_us =
      Pick(store, {0, settings.history_age_us, settings.history_age_us, 4 * timeout, 30 * timeout});
  settings.history_bytes =
      Pick(store, {settings.history_bytes, settings.history_bytes, 2'000, 20'000});

  settings.watch_progress_us = timeout * Pick(store, {1, 5, 50});
  if (store.Chance(1, 8)) {
    // The quota is close to the size of the keys, so that it is both reached and released.
    settings.data_bytes_max =
        settings.keys * (settings.value_bytes + 72) * Pick(store, {2, 3, 4}) / 2;
  }

  if (Random services = seed.Child(kServices); !benchmark.has_value()) {
    settings.node_tasks = Pick(services, {0, 0, 1});
    settings.tiny_thresholds = Pick(services, {0, 1, 1, 2});
    settings.history_revisions_max = settings.node_tasks * Pick(services, {0, 0, 3, 50});
  }

  if (Random values = seed.Child(kValues); !benchmark.has_value()) {
    settings.cache_bytes = Pick(values, {0, 0, 300, 3'000, settings.cache_bytes});
    settings.load_bytes = Pick(values, {1, settings.load_bytes});
    settings.load_spread_us = Pick(values, {0, timeout / 1000, timeout / 100, timeout / 50});
    settings.maintenance_interval_us = timeout * Pick(values, {0, 0, 3, 10});
    settings.starts_from_index = Pick(values, {0, 1, 1});
    if (values.Chance(1, 3)) {
      settings.large_read_bytes = Pick(values, {1, 50});
      settings.large_reads_bytes_max = Pick(values, {2, 400});
    }
    if (values.Chance(1, 4)) {
      settings.backlog_bytes_max = Pick(values, {0, 500});
    }
    settings.slice_units = Pick(values, {1, 1, 3, 12, settings.slice_units});
    settings.work_unit_ns = timeout * Pick(values, {0, 0, 1, 20}) / 1000;
    settings.compressed_bytes_min = Pick(values, {0, 64, 64, 1024});
    settings.value_file_bytes_min = Pick(values, {1, 300, 3'000, settings.value_file_bytes_min});
    settings.scrub_interval_us = timeout * Pick(values, {0, 20, 1000});
    if (settings.scrub_interval_us != 0 && values.Chance(1, 2)) {
      settings.maintenance_interval_us /= 16;  // so that a node soon runs out of work
    }
  }

  Random buggify = seed.Child(kBuggify);
  for (int point = 0; point < static_cast<int>(BuggifyPoint::kCount) && !benchmark.has_value();
       ++point) {
    settings.buggify |= buggify.Chance(1, 4) ? 1 << point : 0;
  }

  Random snapshots = seed.Child(kSnapshots);
  settings.snapshot_part_bytes = Pick(snapshots, {1, 1, 100, 1 << 20});  // 1: one row per chunk
  const std::int64_t in_a_timeout = Pick(snapshots, {20'000, 100'000, 32 << 20});
  settings.snapshot_bytes_per_second = in_a_timeout * 1'000'000 / timeout;
  settings.snapshot_kept_us = settings.snapshot_timeout_us * Pick(snapshots, {1, 3, 20});
  if (snapshots.Chance(1, 4)) {
    settings.snapshot_log_bytes_max = Pick(snapshots, {0, 2'000});
  }
  return settings;
}

std::vector<ClockError> DrawClocks(const Settings& settings, Random random) {
  std::vector<ClockError> clocks;
  const std::int64_t drift_max = Pick(random, {0, 50, 10'000, 100'000});
  for (std::int64_t i = 0; i < settings.nodes; ++i) {
    ClockError clock;
    clock.offset = Microseconds(random.Between(0, 3'600'000'000));
    if (random.Chance(1, 8)) {
      // The uptime in milliseconds or microseconds overflows 32 bits during the run.
      const std::int64_t limit = std::int64_t{1} << 31;
      clock.offset = Microseconds(Pick(random, {limit, 2 * limit, 1000 * limit, 2000 * limit}) -
                                  random.Between(0, settings.fault_phase_us));
    }
    clock.drift_ppm = random.Between(-drift_max, drift_max);
    clocks.push_back(clock);
  }
  return clocks;
}

// Picks the initial members whose files may be corrupted. Within the fault model they are a minority.
std::vector<std::uint64_t> DrawVictims(const Settings& settings, Budget budget, Random random) {
  std::vector<std::uint64_t> victims;
  for (std::int64_t id = 1; id <= settings.nodes - settings.spares; ++id) {
    victims.push_back(static_cast<std::uint64_t>(id));
  }
  for (std::size_t i = victims.size() - 1; i > 0; --i) {
    std::swap(victims[i], victims[random.Below(i + 1)]);
  }
  if (budget == Budget::kWithin) {
    victims.resize(Minority(settings));
  }
  return victims;
}

// Generates single faults of a given kind.
class FaultDraw {
 public:
  FaultDraw(const Settings& settings, const std::vector<std::uint64_t>& victims, Random random)
      : settings_(settings), victims_(victims), random_(random) {}

  Fault Draw(FaultKind kind, std::int64_t at_us) {
    Fault fault{.at = SimTime{} + Microseconds(at_us), .kind = kind};
    const auto nodes = static_cast<std::uint64_t>(settings_.nodes);
    const FaultRow& row = RowOf(kind);
    if (row.node) {
      fault.node = random_.Chance(1, 2) ? kCurrentLeader : 1 + random_.Below(nodes);
    }
    if (row.corrupts_files) {
      // A majority that restarts empty would form a separate cluster, undetectably.
      fault.node = victims_[random_.Below(
          kind == FaultKind::kWipeAndStartFresh ? Minority(settings_) : victims_.size())];
    }
    if (row.client) {
      fault.client = random_.Below(static_cast<std::uint64_t>(settings_.clients));
    }
    if (row.peer) {
      fault.node = 1 + random_.Below(nodes);
      fault.peer = 1 + (fault.node + random_.Below(nodes - 1)) % nodes;
    }
    if (row.group) {
      fault.group = 1 + random_.Below((std::uint64_t{1} << nodes) - 2);
    }
    if (row.lasts) {
      fault.lasts = Microseconds(DrawLength(kind));
    }
    if (row.amount.draw != nullptr) {
      fault.amount = row.amount.draw(random_, settings_);
    }
    return fault;
  }

 private:
  // Prefers durations near a timeout, where the behavior is most sensitive to them.
  std::int64_t DrawLength(FaultKind kind) {
    const std::int64_t timeout = settings_.election_timeout_us;
    if ((kind == FaultKind::kDiskStall || kind == FaultKind::kStateStall) && random_.Chance(1, 3)) {
      return settings_.disk_stall_timeout_us + random_.Between(0, 4 * timeout);
    }
    const std::int64_t base =
        kind == FaultKind::kCrashAll
            ? Pick(random_, {timeout / 10, timeout, 3 * timeout})
            : Pick(random_, {timeout / 10, timeout / 2, timeout, timeout * 3 / 2, 2 * timeout,
                             4 * timeout, 10 * timeout});
    return std::max<std::int64_t>(1, base * 9 / 10 + random_.Between(0, base / 5));
  }

  const Settings& settings_;
  const std::vector<std::uint64_t>& victims_;
  Random random_;
};

// Operator requests. Repeated entries are more likely.
constexpr FaultKind kRequests[] = {FaultKind::kJoin,     FaultKind::kJoin,    FaultKind::kReplace,
                                   FaultKind::kReplace,  FaultKind::kLeave,   FaultKind::kDemote,
                                   FaultKind::kPromote,  FaultKind::kPromote, FaultKind::kTransfer,
                                   FaultKind::kTransfer, FaultKind::kReshape, FaultKind::kReshape,
                                   FaultKind::kPrefer};

// Adds one mixed sequence of operator requests, because the kinds make sense only in combination.
void AddRequests(const Settings& settings, std::int64_t density, Random random,
                 std::vector<Fault>& faults) {
  if (!random.Chance(1, 2)) {
    return;
  }
  const std::int64_t mean_us = Pick(random, {500'000, 2'000'000, 5'000'000}) / density;
  for (std::int64_t at_us = random.Between(0, 2 * mean_us); at_us < settings.fault_phase_us;
       at_us += 1 + random.Between(0, 2 * mean_us)) {
    Fault request{.at = SimTime{} + Microseconds(at_us)};
    request.kind = kRequests[random.Below(std::size(kRequests))];
    request.node = random.Chance(1, 3)
                       ? kCurrentLeader
                       : 1 + random.Below(static_cast<std::uint64_t>(settings.nodes));
    if (!RowOf(request.kind).node) {
      request.node = 1;
    }
    if (request.kind == FaultKind::kReshape) {
      if (settings.nodes == 1) {
        continue;
      }
      request.group = 1 + random.Below((std::uint64_t{1} << settings.nodes) - 2);
    }
    faults.push_back(request);
  }
}

bool IsPossible(FaultKind kind, const Settings& settings, const std::vector<std::uint64_t>& victims,
                Budget budget) {
  const FaultRow& row = RowOf(kind);
  if (row.only_in_scenarios || (row.corrupts_files && victims.empty()) ||
      (kind == FaultKind::kWipeAndStartFresh && Minority(settings) == 0) ||
      (kind == FaultKind::kStateStall &&
       settings.backlog_bytes_max == Settings().backlog_bytes_max) ||  // no run reaches the default
      (row.is_beyond_model && budget == Budget::kWithin)) {
    return false;
  }
  return settings.nodes > 1 || (!row.peer && !row.group && kind != FaultKind::kIsolate);
}

// Swizzled clogging (FoundationDB): a few nodes are clogged one after the other, and unclogged in
// another order.
void AddSwizzledClogs(const Fault& first, const Settings& settings, Random& random,
                      std::vector<Fault>& faults) {
  for (std::uint64_t id = 1; id <= static_cast<std::uint64_t>(settings.nodes); ++id) {
    if (random.Chance(1, 2)) {
      Fault clog = first;
      clog.node = id;
      clog.at = first.at + Microseconds(random.Between(0, 2 * settings.election_timeout_us));
      clog.lasts = Microseconds(random.Between(1, 1 + 2 * first.lasts.ns / 1000));
      faults.push_back(clog);
    }
  }
}

// Adds faults of one kind, on average `mean_us` apart.
void AddFaults(const Settings& settings, FaultKind kind, std::int64_t mean_us,
               const std::vector<std::uint64_t>& victims, const Random& seed,
               std::vector<Fault>& faults) {
  Random times = seed.Child(kFaults + static_cast<std::uint64_t>(kind)).Child(0);
  FaultDraw draw(settings, victims,
                 seed.Child(kFaults + static_cast<std::uint64_t>(kind)).Child(1));
  std::int64_t at_us = times.Between(0, 2 * mean_us);
  while (at_us < settings.fault_phase_us) {
    const Fault fault = draw.Draw(kind, at_us);
    if (kind == FaultKind::kClog) {
      AddSwizzledClogs(fault, settings, times, faults);
    } else {
      faults.push_back(fault);
    }
    // Some come in bursts: a flapping link, a node that crashes again while it recovers.
    std::int64_t gap_us = times.Between(0, 2 * mean_us);
    if (times.Chance(1, 5)) {
      gap_us = std::min(gap_us,
                        fault.lasts.ns / 1000 + times.Between(0, settings.election_timeout_us / 2));
    }
    at_us += std::max<std::int64_t>(1, gap_us);
  }
}

// Any probe may trigger any fault that the cluster must survive. Half of the choices come from the briefest states, and
// from the faults that take effect immediately.
void AddTriggeredFaults(const Settings& settings, Random random, std::vector<Fault>& faults) {
  using enum Probe;
  static constexpr Probe kShortStates[] = {
      kElectionStarted,    kLeaderElected,   kVersionProposed,
      kMembershipProposed, kLearnerPromoted, kSnapshotChunkSent,
      kSnapshotInstalled,  kLogTruncated,    kGroupCommitOfSeveralWrites,
      kNodeShortOfSpace};
  static constexpr FaultKind kSudden[] = {FaultKind::kCrash, FaultKind::kCrashInWrite,
                                          FaultKind::kIsolate, FaultKind::kPause,
                                          FaultKind::kDiskStall};
  const auto kinds = static_cast<std::uint64_t>(
      std::ranges::count(FaultRows(), FaultRow::Step::kNone, &FaultRow::step));
  const std::vector<std::uint64_t> no_victims;
  FaultDraw draw(settings, no_victims, random.Child(0));
  for (std::int64_t left = Pick(random, {0, 0, 5, 20, 40}); left > 0; --left) {
    const FaultKind kind = random.Chance(1, 2) ? kSudden[random.Below(std::size(kSudden))]
                                               : FaultRows()[random.Below(kinds)].kind;
    const bool is_request = std::ranges::count(kRequests, kind) != 0;
    if (is_request ? settings.nodes == 1
                   : !IsPossible(kind, settings, no_victims, Budget::kWithin)) {
      continue;
    }
    Fault fault =
        draw.Draw(kind, random.Chance(1, 3) ? 0 : random.Between(0, settings.fault_phase_us));
    fault.trigger = random.Chance(1, 2) ? kShortStates[random.Below(std::size(kShortStates))]
                                        : static_cast<Probe>(random.Below(kProbeCount));
    fault.targets_trigger_node = RowOf(kind).node && random.Chance(2, 3);
    faults.push_back(fault);
  }
}

// Makes some kinds of faults hit several machines at about the same time, as a common cause would.
void CorrelateFaults(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  std::vector<Fault> copies;
  for (const Fault& fault : plan.faults) {
    const FaultRow& row = RowOf(fault.kind);
    if (!row.harms_node || row.corrupts_files || row.is_beyond_model ||
        !random.Child(static_cast<std::uint64_t>(fault.kind)).Chance(1, 6)) {
      continue;
    }
    for (std::uint64_t node = 1; node <= plan.nodes(); ++node) {
      if (node != fault.node && random.Chance(1, 2)) {
        Fault& copy = copies.emplace_back(fault);
        copy.node = node;
        copy.at = copy.at + Microseconds(random.Between(0, settings.election_timeout_us));
      }
    }
  }
  plan.faults.insert(plan.faults.end(), copies.begin(), copies.end());
}

Plan Finalized(Plan plan) {
  if (plan.settings.reports_losses == 0) {  // known only after the focus and the scenarios
    plan.settings.reset_permille = 0;
  }
  std::ranges::stable_sort(plan.faults, {}, &Fault::at);
  std::ranges::stable_sort(plan.operations, {}, &PlannedOperation::at);
  return plan;
}

Plan Draw(std::uint64_t seed, Budget budget, const std::optional<BenchmarkShape>& benchmark,
          const Application* application) {
  const Random parent(seed);
  Draft plan;
  plan.seed = seed;
  plan.is_benchmark = benchmark.has_value();
  // A plan with an application is never dense: its timeouts are seconds.
  plan.is_dense =
      !plan.is_benchmark && application == nullptr && !parent.Child(kDensity).Chance(1, 12);
  const std::int64_t density = plan.is_dense ? kFaultRateFactor : 1;
  plan.settings = DrawSettings(parent, benchmark, plan.is_dense);
  if (Random spill = parent.Child(kSpilledLog); !plan.is_benchmark) {
    plan.settings.spills_log = Pick(spill, {0, 1, 1, 2});
  }
  if (Random date = parent.Child(kDate); !plan.is_benchmark && date.Chance(3, 4)) {
    plan.settings.start_day = date.Between(20 * 365, 70 * 365);  // nodes believe 2025 to 2065
  }
  if (Random procedure = parent.Child(kProcedures);
      plan.is_dense && budget == Budget::kWithin && procedure.Chance(1, 9)) {
    DrawProcedure(procedure, plan);
    plan.clocks = DrawClocks(plan.settings, parent.Child(kClocks));
    return Finalized(std::move(static_cast<Plan&>(plan)));
  }
  Random focus = parent.Child(kFocus);
  const bool is_focused = plan.is_dense && budget == Budget::kWithin && focus.Chance(1, 4);
  if (Random saturated = parent.Child(kSaturated); is_focused && saturated.Chance(1, 5)) {
    DrawSaturated(saturated, plan);
  } else if (is_focused) {
    DrawFocus(focus, plan);
  }
  plan.clocks = DrawClocks(plan.settings, parent.Child(kClocks));
  if (is_focused) {
    return Finalized(std::move(static_cast<Plan&>(plan)));
  }
  Random rate = parent.Child(kOperations).Child(2);
  AddOperations(parent,
                plan.is_benchmark
                    ? benchmark->operations_per_second
                    : Pick(rate, {5, 20, 20, 50}) / (plan.is_dense ? kLoadDivisor : 1),
                plan);
  AddRandomFaults(parent, budget, density, plan);
  AddScenarios(parent, plan);
  if (HasAction(plan, ClientAction::kLargeRevision)) {
    // A small limit means small pages, and the model counts all keys for each page.
    plan.settings.reply_bytes_max = Settings().reply_bytes_max;
  }
  if (application != nullptr) {
    AdaptToApplication(*application, parent.Child(kApplication), plan);
  } else if (!plan.is_benchmark) {
    AddCounters(parent.Child(kApplication), plan);
    KeepMinorityFaulty(parent.Child(kFaultyMinority), plan);
    plan.settings.spill_rots = parent.Child(kSpilledLog).Child(0).Chance(1, 4) ? 1 : 0;
  }
  return Finalized(std::move(static_cast<Plan&>(plan)));
}

}  // namespace

void AddRandomFaults(const Random& seed, Budget budget, std::int64_t density, Draft& plan) {
  const auto& victims = plan.victims = DrawVictims(plan.settings, budget, seed.Child(kVictims));
  for (const FaultRow& row : FaultRows()) {
    Random random = seed.Child(kFaults + static_cast<std::uint64_t>(row.kind)).Child(2);
    // A lost node tests nothing more, so within the fault model most runs lose at most one.
    const bool may_lose_node = row.corrupts_files || row.is_beyond_model;
    const bool often = may_lose_node && budget == Budget::kBeyond;
    // Few plans have a backlog limit that a stall of state.db can reach.
    const std::uint64_t quarters = row.kind == FaultKind::kStateStall ? 3 : often ? 2 : 1;
    const bool wanted =
        random.Chance(quarters, 4) && IsPossible(row.kind, plan.settings, victims, budget);
    std::int64_t mean_us = Pick(random, {1'000'000, 3'000'000, 8'000'000, 20'000'000});
    if (row.is_drill) {
      mean_us = 20'000'000;
    } else if (may_lose_node) {
      mean_us = often ? 10'000'000 : Pick(random, {20'000'000, 60'000'000});
    }
    if (wanted) {
      AddFaults(plan.settings, row.kind, row.is_drill ? mean_us : mean_us / density, victims, seed,
                plan.faults);
    }
  }
  CorrelateFaults(seed.Child(kCorrelation), plan);
  if (!plan.is_benchmark) {
    AddTriggeredFaults(plan.settings, seed.Child(kTriggers), plan.faults);
    AddRequests(plan.settings, density, seed.Child(kOperators).Child(1), plan.faults);
  }
}

}  // namespace generate

Plan DrawPlan(std::uint64_t seed, Budget budget, const Application* application) {
  Plan plan = generate::Draw(seed, budget, std::nullopt, application);
  plan.origin = {.seed = seed, .is_beyond = budget == Budget::kBeyond};
  return plan;
}

Plan DrawBenchmarkPlan(std::uint64_t seed, std::int64_t operations_per_second) {
  return generate::Draw(
      seed, Budget::kWithin,
      generate::BenchmarkShape{.nodes = 5, .operations_per_second = operations_per_second},
      nullptr);
}

}  // namespace lockstep::sim
