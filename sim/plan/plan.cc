#include "sim/plan/plan.h"

#include <initializer_list>
#include <type_traits>

#include "core/config_field.h"
#include "storage/page_size.h"

namespace lockstep::sim {
namespace {

// SettingField::set for a field of the core.
template <auto kField>
void Set(std::int64_t value, ReplicaConfig* config) {
  auto& field = ConfigField(*config, kField);
  if constexpr (std::is_same_v<decltype(field), Duration&>) {
    field = Microseconds(value);
  } else {
    field = static_cast<std::uint64_t>(value);
  }
}

}  // namespace

const std::vector<SettingField>& SettingFields() {
  using R = raft::Config;
  using C = ReplicaConfig;
  static const std::vector<SettingField> fields = {
      {"nodes", &Settings::nodes, 1, 9},
      {"spares", &Settings::spares, 0, 8},
      {"bootstrap", &Settings::bootstrap, kMembersGiven, kBootstrapAsEtcd},
      {"member_api_etcd_permille", &Settings::member_api_etcd_permille, 0, 1000},
      {"clients", &Settings::clients, 1, 100},
      {"keys", &Settings::keys, 1, 1000},
      {"fault_phase_us", &Settings::fault_phase_us, 0, kHour},
      {"election_timeout_us", &Settings::election_timeout_us, 1000, kHour,
       &Set<&R::election_timeout>},
      {"heartbeat_interval_us", &Settings::heartbeat_interval_us, 100, kHour,
       &Set<&R::heartbeat_interval>},
      {"retransmit_timeout_us", &Settings::retransmit_timeout_us, 100, kHour,
       &Set<&R::retransmit_timeout>},
      {"snapshot_timeout_us", &Settings::snapshot_timeout_us, 100, kHour,
       &Set<&R::snapshot_timeout>},
      {"append_entries_max", &Settings::append_entries_max, 1, kMany, &Set<&R::append_entries_max>},
      {"append_bytes_max", &Settings::append_bytes_max, 1, kMany, &Set<&R::append_bytes_max>},
      {"appends_in_flight_max", &Settings::appends_in_flight_max, 1, kMany,
       &Set<&R::appends_in_flight_max>},
      {"uncommitted_bytes_max", &Settings::uncommitted_bytes_max, 1, kMany,
       &Set<&R::uncommitted_bytes_max>},
      {"entries_retained", &Settings::entries_retained, 0, kMany, &Set<&R::entries_retained>},
      {"snapshot_part_bytes", &Settings::snapshot_part_bytes, 1, kMany,
       &Set<&R::snapshot_part_bytes>},
      {"snapshot_bytes_per_second", &Settings::snapshot_bytes_per_second, 1, kMany,
       &Set<&R::snapshot_bytes_per_second>},
      {"snapshot_kept_us", &Settings::snapshot_kept_us, 0, kHour, &Set<&R::snapshot_kept>},
      {"snapshot_log_bytes_max", &Settings::snapshot_log_bytes_max, 0, kMany,
       &Set<&R::snapshot_log_bytes_max>},
      {"checkpoint_entries", &Settings::checkpoint_entries, 1, kMany, &Set<&C::checkpoint_entries>},
      {"checkpoint_bytes", &Settings::checkpoint_bytes, 1, kMany, &Set<&C::checkpoint_bytes>},
      {"pending_requests_max", &Settings::pending_requests_max, 1, kMany,
       &Set<&Limits::pending_requests_max>},
      {"history_age_us", &Settings::history_age_us, 0, 24 * kHour, &Set<&C::history_age>},
      {"data_bytes_max", &Settings::data_bytes_max, 0, kMany, &Set<&C::data_bytes_max>},
      {"history_bytes", &Settings::history_bytes, 0, kMany, &Set<&C::history_bytes>},
      {"cache_bytes", &Settings::cache_bytes, 0, kMany, &Set<&C::cache_bytes>},
      {"load_bytes", &Settings::load_bytes, 1, kMany, &Set<&C::load_bytes>},
      {"load_spread_us", &Settings::load_spread_us, 0, kHour},
      {"slice_units", &Settings::slice_units, 1, kMany, &Set<&C::slice_units>},
      {"work_unit_ns", &Settings::work_unit_ns, 0, 1'000'000'000},
      {"large_read_bytes", &Settings::large_read_bytes, 1, kMany, &Set<&C::large_read_bytes>},
      {"large_reads_bytes_max", &Settings::large_reads_bytes_max, 1, kMany,
       &Set<&C::large_reads_bytes_max>},
      {"backlog_bytes_max", &Settings::backlog_bytes_max, 0, kMany, &Set<&C::backlog_bytes_max>},
      {"maintenance_interval_us", &Settings::maintenance_interval_us, 0, kHour,
       &Set<&C::maintenance_interval>},
      {"starts_from_index", &Settings::starts_from_index, 0, 1},
      {"watch_progress_us", &Settings::watch_progress_us, 1, kHour,
       &Set<&C::watch_progress_interval>},
      {"lease_reads", &Settings::lease_reads, 0, 2},
      {"fast_failover", &Settings::fast_failover, 0, 2},
      {"early_election", &Settings::early_election, 0, 1},
      {"clock_drift_ppm", &Settings::clock_drift_ppm, 0, 999'999, &Set<&R::clock_drift_ppm>},
      {"own_limits", &Settings::own_limits, 0, 3},
      {"upgrade", &Settings::upgrade, 0, 3},
      {"node_tasks", &Settings::node_tasks, 0, 1},
      {"tiny_thresholds", &Settings::tiny_thresholds, 0, 2},
      {"history_revisions_max", &Settings::history_revisions_max, 0, kMany},
      {"auth", &Settings::auth, 0, 2},
      {"jwt", &Settings::jwt, 0, 1},
      {"sessions_max", &Settings::sessions_max, 1, kCoreDefaults.bounds.sessions_max,
       &Set<&kv::Bounds::sessions_max>},
      {"unacknowledged_replies_max", &Settings::unacknowledged_replies_max, 1,
       kCoreDefaults.bounds.unacknowledged_replies_max,
       &Set<&kv::Bounds::unacknowledged_replies_max>},
      {"unacknowledged_reply_bytes_max", &Settings::unacknowledged_reply_bytes_max, 1,
       kCoreDefaults.bounds.unacknowledged_reply_bytes_max,
       &Set<&kv::Bounds::unacknowledged_reply_bytes_max>},
      {"kept_reply_bytes_max", &Settings::kept_reply_bytes_max, 1,
       kCoreDefaults.bounds.kept_reply_bytes_max, &Set<&kv::Bounds::kept_reply_bytes_max>},
      {"kept_replies_bytes_max", &Settings::kept_replies_bytes_max, 1,
       kCoreDefaults.bounds.kept_replies_bytes_max, &Set<&kv::Bounds::kept_replies_bytes_max>},
      {"reply_bytes_max", &Settings::reply_bytes_max, 1, kCoreDefaults.bounds.reply_bytes_max,
       &Set<&kv::Bounds::reply_bytes_max>},
      {"delay_min_us", &Settings::delay_min_us, 0, kHour},
      {"delay_spread_us", &Settings::delay_spread_us, 0, kHour},
      {"tail_permille", &Settings::tail_permille, 0, 1000},
      {"delay_tail_us", &Settings::delay_tail_us, 0, kHour},
      {"loss_permille", &Settings::loss_permille, 0, 1000},
      {"duplicate_permille", &Settings::duplicate_permille, 0, 1000},
      {"in_order", &Settings::in_order, 0, 1},
      {"cut_loses_in_flight", &Settings::cut_loses_in_flight, 0, 1},
      {"codec_permille", &Settings::codec_permille, 0, 1000},
      {"mangle_permille", &Settings::mangle_permille, 0, 1000},
      {"stray_permille", &Settings::stray_permille, 0, 1000},
      {"late_copy_permille", &Settings::late_copy_permille, 0, 1000},
      {"late_copy_us", &Settings::late_copy_us, 0, kHour},
      {"link_bytes_per_second", &Settings::link_bytes_per_second, 0, kMany},
      {"link_queue_bytes", &Settings::link_queue_bytes, 1, kMany},
      {"tells_losses", &Settings::tells_losses, 0, 2},
      {"disk_min_us", &Settings::disk_min_us, 0, kHour},
      {"disk_spread_us", &Settings::disk_spread_us, 0, kHour},
      {"disk_stall_permille", &Settings::disk_stall_permille, 0, 1000},
      {"disk_stall_us", &Settings::disk_stall_us, 0, kHour},
      {"disk_stall_timeout_us", &Settings::disk_stall_timeout_us, 1, kHour,
       &Set<&R::disk_stall_timeout>},
      {"page_bytes", &Settings::page_bytes, storage::kPageBytesMin, storage::kPageBytesMax},
      {"sector_bytes", &Settings::sector_bytes, 512, 4096},
      {"disk_reserve_bytes", &Settings::disk_reserve_bytes, 0, kMany, &Set<&C::disk_reserve_bytes>},
      {"repair", &Settings::repair, 0, 1},
      {"attempt_timeout_us", &Settings::attempt_timeout_us, 1, kHour},
      {"patience_us", &Settings::patience_us, 1, kHour},
      {"reads_wait", &Settings::reads_wait, 0, 1},
      {"session_permille", &Settings::session_permille, 0, 1000},
      {"session_ttl_us", &Settings::session_ttl_us, 1, kHour},
      {"session_owner_bytes", &Settings::session_owner_bytes, 0, kSessionOwnerBytesMax},
      {"value_bytes", &Settings::value_bytes, 0, 1 << 20},
      {"in_flight_max", &Settings::in_flight_max, 1, 64},
      {"forward_permille", &Settings::forward_permille, 0, 1000},
      {"trust_clocks", &Settings::trust_clocks, 0, 1},
  };
  return fields;
}

ReplicaConfig ReplicaConfigOf(const Settings& settings, NodeId id) {
  ReplicaConfig config;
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
  config.read_bytes_max = config.bounds.reply_bytes_max;
  config.digest_interval = 8;       // runs are short
  config.commit_notice_delay = {};  // only DrawLimits() spends the messages
  return config;
}

bool HasOwnBounds(const Settings& settings) {
  return ReplicaConfigOf(settings, NodeId{1}).bounds != kv::Bounds();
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

  // Oracles that look at the whole cluster take the plan's timeouts for the longest.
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
  if (config->watch_limits.unread_bytes_max == 1'000) {
    config->watch_limits.large_bytes = 200;
    config->watch_limits.large_bytes_max = 400;
  }

  if (random.Child(0).Chance(1, 3)) {
    config->commit_notice_delay = raft.heartbeat_interval / 8;
  }

  config->audits = settings.auth != 0 && random.Child(1).Chance(1, 2);

  raft.fast_failover &= random.Child(2).Chance(3, 4);
  raft.early_election &= random.Child(3).Chance(3, 4);

  // Few nodes refuse requests for their size, or clients would get little done.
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
  shorten({&config->maintenance_interval});
  // No run reaches these four.
  draw(&config->index_bytes_max, {1 << 30});
  draw(&config->watch_limits.revision_bytes_max, {1 << 28});
  if (config->read_bytes_max == kv::kReplyBytesMax) {
    draw(&config->read_bytes_max, {1 << 30});
  }
  draw(&config->watch_limits.watches_max, {1 << 20});

  draw(&config->slice_units, {2 * config->slice_units});
}

std::size_t Minority(const Settings& settings) {
  return static_cast<std::size_t>(settings.nodes - settings.spares - 1) / 2;
}

raft::Membership BeginningOf(const Settings& settings) {
  std::vector<NodeId> voters;
  for (std::uint64_t id = 1; id <= static_cast<std::uint64_t>(settings.nodes - settings.spares);
       ++id) {
    voters.push_back({id});
  }
  return raft::MembershipOf(voters);
}

}  // namespace lockstep::sim
