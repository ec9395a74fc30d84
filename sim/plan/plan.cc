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
      {"watch_progress_us", &Settings::watch_progress_us, 1, kHour,
       &Set<&C::watch_progress_interval>},
      {"lease_reads", &Settings::lease_reads, 0, 2},
      {"clock_drift_ppm", &Settings::clock_drift_ppm, 0, 999'999, &Set<&R::clock_drift_ppm>},
      {"own_limits", &Settings::own_limits, 0, 1},
      {"upgrade", &Settings::upgrade, 0, 3},
      {"node_tasks", &Settings::node_tasks, 0, 1},
      {"tiny_thresholds", &Settings::tiny_thresholds, 0, 2},
      {"history_revisions_max", &Settings::history_revisions_max, 0, kMany},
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
      {"tells_losses", &Settings::tells_losses, 0, 1},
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
  config.digest_interval = 8;  // runs are short
  return config;
}

void DrawLimits(Random random, ReplicaConfig* config) {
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
