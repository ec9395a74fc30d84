#include "sim/plan/plan.h"

#include <algorithm>
#include <initializer_list>

#include "sim/application.h"

namespace lockstep::sim {

Settings ProgramSettings() {
  return {.bootstrap = kBootstrapAsEtcd,
          .clients = 1,
          .election_timeout_us = kCoreDefaults.raft.election_timeout.ns / 1000,
          .watch_progress_us = kCoreDefaults.watch_progress_interval.ns / 1000,
          .fast_failover = 1,
          .early_election = 1,
          .node_tasks = 1,
          .auth = 1,
          .delay_min_us = 10,
          .delay_spread_us = 0,
          .in_order = 1,
          .reports_losses = 1,
          .disk_min_us = 20,
          .disk_spread_us = 0,
          .repair = 1,
          .serves_program = true};
}

server::Settings ServerLimitsOf(const Settings& settings, NodeId id) {
  server::Settings server;
  ReplicaConfig& config = server.core = {};
  config.raft.cluster = kCluster;
  config.raft.id = id;
  for (const SettingField& field : SettingFields()) {
    if (field.set != nullptr) {
      field.set(settings.*field.field, &config);
    }
  }
  config.raft.lease_reads =
      settings.lease_reads == 1 || (settings.lease_reads == 2 && id.value % 2 == 1);
  config.raft.fast_failover = settings.fast_failover != 0;
  config.raft.early_election = settings.early_election != 0;
  config.raft.spills_log = settings.spills_log != 0;
  config.raft.spill_bytes_max = settings.spills_log == 1 ? 0 : config.raft.spill_bytes_max;
  config.read_bytes_max = config.bounds.reply_bytes_max;
  config.state_machine = StateMachineOf(settings);
  config.history_revisions_interval = config.raft.election_timeout * 4;
  if (settings.serves_program) {  // as with etcd's flags
    config.limits.key_bytes_max = config.limits.value_bytes_max = config.limits.request_bytes_max;
  } else {
    config.digest_interval = 8;       // runs are short
    config.commit_notice_delay = {};  // saves messages; only DrawLimits() enables it
  }
  if (settings.memory_bytes != 0) {
    server.memory_bytes_max = static_cast<std::uint64_t>(settings.memory_bytes);
    server::ApplyMemoryCeiling(&server);
    // As on the smallest real machine.
    config.limits.request_bytes_max =
        std::min(config.limits.request_bytes_max, server.memory_bytes_max / 40);
    config.watch_limits.event_bytes_max =
        std::min(config.watch_limits.event_bytes_max, server.memory_bytes_max / 64);
    for (std::uint64_t* const bytes :
         {&config.raft.snapshot_part_bytes, &config.raft.append_bytes_max, &config.load_bytes,
          &config.segment_bytes}) {
      *bytes = std::min(*bytes, server.memory_bytes_max / 64);
    }
    if (config.maintenance_interval == Duration()) {  // it returns memory and disk space
      config.maintenance_interval = ReplicaConfig().maintenance_interval;
    }
  }
  return server;
}

ReplicaConfig ReplicaConfigOf(const Settings& settings, NodeId id) {
  return ServerLimitsOf(settings, id).core;
}

const StateMachineType* StateMachineOf(const Settings& settings) {
  const Application* const application = settings.application;
  return application != nullptr && application->state_machine.has_value()
             ? &*application->state_machine
             : nullptr;
}

bool HasCustomBounds(const Settings& settings) {
  const kv::Bounds bounds = ReplicaConfigOf(settings, NodeId{1}).bounds;
  return bounds !=
         kv::Bounds{.renewal_window = bounds.renewal_window};  // no result depends on that
}

void DrawLimits(const Settings& settings, Random random, ReplicaConfig* config) {
  const auto draw = [&random](std::uint64_t* limit, std::initializer_list<std::uint64_t> others) {
    const std::uint64_t choice = random.Below(others.size() + 1);
    *limit = choice == others.size() ? *limit : *(others.begin() + choice);
  };
  raft::Config& raft = config->raft;
  draw(&raft.append_entries_max, {1, 8, 256});
  draw(&raft.append_bytes_max, {200, 1 << 20});
  draw(&raft.appends_in_flight_max, {1, 8, 64});
  draw(&raft.uncommitted_bytes_max, {10'000, 64 << 20});
  draw(&raft.entries_retained, {0, 5, 10'000});
  draw(&raft.snapshot_part_bytes, {1, 200, 1 << 20});
  draw(&config->checkpoint_entries, {5, 100});
  draw(&config->checkpoint_bytes, {500, 5'000});
  draw(&config->digest_interval, {16, 24});
  if (settings.own_limits < 2) {
    return;
  }

  // Cluster-wide checkers assume that no node's timeouts exceed the plan's.
  const auto shorten = [&random](std::initializer_list<Duration*> times) {
    const std::int64_t eighths = random.Between(7, 8);
    for (Duration* time : times) {
      *time = *time / 8 * eighths;
    }
  };
  shorten({&raft.election_timeout, &raft.heartbeat_interval, &raft.disk_stall_timeout});
  shorten({&raft.retransmit_timeout});
  shorten({&raft.snapshot_timeout, &raft.snapshot_kept});
  shorten({&config->history_age, &config->watch_progress_interval});
  raft.clock_drift_ppm += random.Between(0, 1) * (999'999 - raft.clock_drift_ppm) / 100;
  draw(&raft.window_bytes_min, {50, 300, 2'000});
  draw(&raft.held_messages_max, {8, 16});  // a candidate holds a request for each peer
  draw(&raft.entries_retained_bytes, {100, 2'000});
  draw(&raft.snapshot_bytes_per_second, {2 * raft.snapshot_bytes_per_second});
  draw(&raft.snapshot_log_bytes_max, {512 << 20});
  draw(&config->history_bytes, {2 * config->history_bytes});
  draw(&config->data_bytes_max, {2 * config->data_bytes_max});
  draw(&config->disk_reserve_bytes, {0, config->disk_reserve_bytes});
  draw(&config->segment_bytes, {400, 1'000, 8'000});
  draw(&config->watch_limits.unread_bytes_max, {1'000, 10'000});
  draw(&config->watch_limits.versions_at_once, {4, 64});
  draw(&config->watch_limits.event_bytes_max, {200, 2'000});
  if (settings.large_read_bytes < Settings().large_read_bytes) {
    config->watch_limits.unread_bytes_max = 1'000;
    config->watch_limits.large_bytes = 1;
    config->watch_limits.large_bytes_max = 10;
  } else if (config->watch_limits.unread_bytes_max == 1'000) {
    config->watch_limits.large_bytes = 200;
    config->watch_limits.large_bytes_max = 400;
  }

  if (random.Child(0).Chance(1, 3)) {
    config->commit_notice_delay = raft.heartbeat_interval / 8;
  }

  config->audits = settings.auth != 0 && random.Child(1).Chance(1, 2);

  if (random.Child(4).Chance(1, 2)) {
    raft.snapshot_log_growth_max = 200;
  }

  raft.spills_log &= random.Child(5).Chance(3, 4);
  if (random.Child(6).Chance(1, 2)) {
    raft.spill_bytes_max = 2000;
  }

  if (random.Child(20).Chance(1, 2)) {
    config->history_revisions -= config->history_revisions / 2;
    config->history_revisions_interval = config->history_revisions_interval / 2;
  }

  raft.fast_failover &= random.Child(2).Chance(3, 4);
  raft.early_election &= random.Child(3).Chance(3, 4);

  // Only a few nodes get small request limits, or clients would make little progress.
  if (Limits& limits = config->limits; settings.own_limits == 3 && random.Chance(1, 3)) {
    draw(&limits.key_bytes_max, {2, 64});
    draw(&limits.value_bytes_max, {8, 100});
    draw(&limits.transaction_operations_max, {2, 50});
    draw(&limits.request_bytes_max, {40, 1'000});
    draw(&limits.pending_requests_max, {10, 100});
  }

  draw(&config->cache_bytes, {config->cache_bytes / 2, 2 * config->cache_bytes});
  draw(&config->load_bytes, {10'000});
  draw(&config->backlog_bytes_max, {2 * config->backlog_bytes_max});
  draw(&config->large_read_bytes, {2 * config->large_read_bytes});
  draw(&config->large_reads_bytes_max, {2 * config->large_reads_bytes_max});
  draw(&config->scrub_bytes_per_second, {0, 100});
  shorten({&config->maintenance_interval, &config->scrub_interval});
  // Only plans with memory_bytes reach such limits.
  draw(&config->index_bytes_max, {1 << 30});
  draw(&config->watch_limits.revision_bytes_max, {1 << 28});
  if (config->read_bytes_max == kv::kReplyBytesMax) {
    draw(&config->read_bytes_max, {1 << 30});
  }
  draw(&config->watch_limits.watches_max, {1 << 20});

  draw(&config->slice_units, {2 * config->slice_units});
  draw(&config->exclusive_read_bytes, {2 * config->exclusive_read_bytes});
  draw(&config->read_and_index_bytes_max, {1 << 30});
  if (settings.memory_bytes == 0) {  // so that writes reserve their responses during faults too
    draw(&config->memory_bytes_max, {1 << 30});
  }
}

std::size_t Minority(const Settings& settings) {
  return static_cast<std::size_t>(settings.nodes - settings.spares - 1) / 2;
}

raft::Membership InitialMembership(const Settings& settings) {
  std::vector<NodeId> voters;
  for (std::uint64_t id = 1; id <= InitialMemberCount(settings); ++id) {
    voters.push_back({id});
  }
  return raft::MembershipOf(voters);
}

bool HasAction(const Plan& plan, ClientAction action) {
  return std::ranges::find(plan.operations, action, &PlannedOperation::action) !=
         plan.operations.end();
}

Settings DeployedSettings(std::size_t members, std::size_t machines) {
  Settings settings = ProgramSettings();
  settings.serves_program = false;
  settings.is_deployed = true;
  settings.nodes = static_cast<std::int64_t>(machines);
  settings.spares = static_cast<std::int64_t>(machines - members);
  settings.bootstrap = kBootstrapStatic;     // the procedure replaces the flags
  settings.heartbeat_interval_us = 250'000;  // fewer events
  settings.delay_min_us = 200;
  settings.delay_spread_us = 2'000;
  settings.disk_spread_us = 500;
  settings.duplicate_permille = 20;
  return settings;
}

Plan PlanOfCluster(const Plan& plan, std::uint16_t cluster, const Settings& settings,
                   SimTime since) {
  Plan own{.seed = cluster == 1 ? plan.seed : Random(plan.seed).Child(cluster).Next(),
           .settings = settings,
           .clocks = settings.is_deployed ? std::vector<ClockError>() : plan.clocks,
           .parameters = plan.parameters};
  own.clocks.resize(static_cast<std::size_t>(settings.nodes));
  // The recorded operations of each cluster have keys of their own, so that its history begins with absent keys.
  const auto first_key = static_cast<std::uint64_t>(plan.settings.keys) * (cluster - 1U);
  own.settings.keys = plan.settings.keys * cluster;
  own.settings.clients = plan.settings.clients;
  own.settings.fault_phase_us = plan.settings.fault_phase_us;
  // Two clusters that skipped revisions in the same millisecond of equal clocks would use the same ones.
  own.settings.start_day = plan.settings.start_day == 0 ? 0 : plan.settings.start_day + cluster - 1;
  for (Fault fault : plan.faults) {
    fault.group &= (std::uint64_t{1} << own.clocks.size()) - 1;
    if (fault.cluster == cluster && fault.at >= since &&
        std::max(fault.node, fault.peer) <= own.clocks.size()) {
      own.faults.push_back(std::move(fault));
    }
  }
  for (PlannedOperation operation : plan.operations) {
    if (operation.cluster == cluster && operation.at >= since) {
      std::ranges::for_each(operation.keys, [first_key](std::uint64_t& key) { key += first_key; });
      own.operations.push_back(std::move(operation));
    }
  }
  return own;
}

bool HasFault(const Plan& plan, FaultKind kind) {
  return std::ranges::any_of(plan.faults,
                             [kind](const Fault& fault) { return fault.kind == kind; });
}

}  // namespace lockstep::sim
