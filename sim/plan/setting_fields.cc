// The table of a plan's settings.

#include <type_traits>

#include "core/buggify.h"
#include "core/config_field.h"
#include "sim/plan/plan.h"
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
      {"nodes", "Machines, including the spares.", &Settings::nodes, 1, 9},
      {"spares", "The last machines, which are no members at first.", &Settings::spares, 0, 8},
      {"bootstrap",
       "How the first members start. 0: `--node-id` and `--peer`; 1: `--discover`; 2: "
       "`--discovery-srv`; 3: etcd's flags.",
       &Settings::bootstrap, kMembersGiven, kBootstrapAsEtcd},
      {"member_api_etcd_permille", "Operators' requests that go to etcd's API.",
       &Settings::member_api_etcd_permille, 0, 1000},
      {"clients", "Client processes.", &Settings::clients, 1, 100},
      {"keys", "Keys that operations may name.", &Settings::keys, 1, 1000},
      {"fault_phase_us", "When all faults end.", &Settings::fault_phase_us, 0, kHour},
      {"election_timeout_us", "The election timeout.", &Settings::election_timeout_us, 1000, kHour,
       &Set<&R::election_timeout>},
      {"heartbeat_interval_us", "The time between heartbeats.", &Settings::heartbeat_interval_us,
       100, kHour, &Set<&R::heartbeat_interval>},
      {"retransmit_timeout_us", "When a leader sends an unacknowledged append again.",
       &Settings::retransmit_timeout_us, 100, kHour, &Set<&R::retransmit_timeout>},
      {"snapshot_timeout_us", "When an unacknowledged snapshot chunk counts as lost.",
       &Settings::snapshot_timeout_us, 100, kHour, &Set<&R::snapshot_timeout>},
      {"append_entries_max", "Entries in one append.", &Settings::append_entries_max, 1, kMany,
       &Set<&R::append_entries_max>},
      {"append_bytes_max", "Bytes in one append.", &Settings::append_bytes_max, 1, kMany,
       &Set<&R::append_bytes_max>},
      {"appends_in_flight_max", "Appends in flight to one follower.",
       &Settings::appends_in_flight_max, 1, kMany, &Set<&R::appends_in_flight_max>},
      {"uncommitted_bytes_max", "A leader refuses commands while more is uncommitted.",
       &Settings::uncommitted_bytes_max, 1, kMany, &Set<&R::uncommitted_bytes_max>},
      {"entries_retained", "Entries that the log keeps before a checkpoint.",
       &Settings::entries_retained, 0, kMany, &Set<&R::entries_retained>},
      {"snapshot_part_bytes", "The size of a snapshot chunk.", &Settings::snapshot_part_bytes, 1,
       kMany, &Set<&R::snapshot_part_bytes>},
      {"snapshot_bytes_per_second", "The rate at which a leader sends snapshots.",
       &Settings::snapshot_bytes_per_second, 1, kMany, &Set<&R::snapshot_bytes_per_second>},
      {"snapshot_kept_us", "How long a leader keeps a snapshot for a silent follower.",
       &Settings::snapshot_kept_us, 0, kHour, &Set<&R::snapshot_kept>},
      {"snapshot_log_bytes_max",
       "The log that a leader keeps for a follower that receives a snapshot.",
       &Settings::snapshot_log_bytes_max, 0, kMany, &Set<&R::snapshot_log_bytes_max>},
      {"checkpoint_entries", "Entries between checkpoints.", &Settings::checkpoint_entries, 1,
       kMany, &Set<&C::checkpoint_entries>},
      {"checkpoint_bytes", "Bytes between checkpoints.", &Settings::checkpoint_bytes, 1, kMany,
       &Set<&C::checkpoint_bytes>},
      {"pending_requests_max", "Requests that a node has accepted and not answered.",
       &Settings::pending_requests_max, 1, kMany, &Set<&Limits::pending_requests_max>},
      {"history_age_us", "Older history is compacted; 0: no limit.", &Settings::history_age_us, 0,
       24 * kHour, &Set<&C::history_age>},
      {"data_bytes_max", "The quota; 0: none.", &Settings::data_bytes_max, 0, kMany,
       &Set<&C::data_bytes_max>},
      {"history_bytes", "History beyond this size is compacted; 0: no limit.",
       &Settings::history_bytes, 0, kMany, &Set<&C::history_bytes>},
      {"cache_bytes", "The size of the cache of values.", &Settings::cache_bytes, 0, kMany,
       &Set<&C::cache_bytes>},
      {"load_bytes", "The size of one load of values.", &Settings::load_bytes, 1, kMany,
       &Set<&C::load_bytes>},
      {"load_spread_us", "A load of values takes up to this long, and its result as long again.",
       &Settings::load_spread_us, 0, kHour},
      {"slice_units", "Units of work of each kind in one step.", &Settings::slice_units, 1, kMany,
       &Set<&C::slice_units>},
      {"work_unit_ns", "A node takes no input for this long after each unit of work.",
       &Settings::work_unit_ns, 0, 1'000'000'000},
      {"large_read_bytes", "From this size on, a read counts against the budget of large reads.",
       &Settings::large_read_bytes, 1, kMany, &Set<&C::large_read_bytes>},
      {"large_reads_bytes_max", "That budget.", &Settings::large_reads_bytes_max, 1, kMany,
       &Set<&C::large_reads_bytes_max>},
      {"backlog_bytes_max",
       "Transactions wait while more was applied since the checkpoint in flight began.",
       &Settings::backlog_bytes_max, 0, kMany, &Set<&C::backlog_bytes_max>},
      {"maintenance_interval_us",
       "The time between steps that scrub and shrink `state.db`; 0: never.",
       &Settings::maintenance_interval_us, 0, kHour, &Set<&C::maintenance_interval>},
      {"starts_from_index", "1: a start does not verify the values.", &Settings::starts_from_index,
       0, 1},
      {"watch_progress_us", "The interval of progress notifications of watches.",
       &Settings::watch_progress_us, 1, kHour, &Set<&C::watch_progress_interval>},
      {"lease_reads", "1: nodes serve lease reads; 2: only those with odd IDs.",
       &Settings::lease_reads, 0, 2},
      {"fast_failover", "1: nodes act on refused connections; 2: some of those reports are false.",
       &Settings::fast_failover, 0, 2},
      {"early_election", "1: a starting node campaigns early.", &Settings::early_election, 0, 1},
      {"clock_drift_ppm", "The bound of clock drift that nodes assume.", &Settings::clock_drift_ppm,
       0, 999'999, &Set<&R::clock_drift_ppm>},
      {"own_limits",
       "1: each start draws some limits; 2: all that may differ, except those of requests; 3: "
       "those too.",
       &Settings::own_limits, 0, 3},
      {"upgrade",
       "Until they restart, 1: all nodes run release 0.1; 2: those with even IDs; 3: those with "
       "even IDs run 0.2.",
       &Settings::upgrade, 0, 3},
      {"node_tasks",
       "1: nodes run their periodic tasks: health, auto-compaction and address updates.",
       &Settings::node_tasks, 0, 1},
      {"tiny_thresholds",
       "1: each start draws tiny message, fragment and window sizes; 2: also tiny admission "
       "limits.",
       &Settings::tiny_thresholds, 0, 2},
      {"history_revisions_max", "Revisions that auto-compaction retains; 0: it is off.",
       &Settings::history_revisions_max, 0, kMany},
      {"backup_interval_us",
       "Interval of scheduled backups, which need `node_tasks`; 0: they are off.",
       &Settings::backup_interval_us, 0, kMany},
      {"auth",
       "Above 0 the run has users and roles, and all clients but `auth-admin`, `auth-user` and "
       "`alarm` are root. 1: members have peer certificates; 2: they have none, so no machine "
       "joins.",
       &Settings::auth, 0, 2},
      {"jwt", "1: logins return a JWT.", &Settings::jwt, 0, 1},
      {"sessions_max", "Open sessions.", &Settings::sessions_max, 1,
       kCoreDefaults.bounds.sessions_max, &Set<&kv::Bounds::sessions_max>},
      {"unacknowledged_replies_max", "Responses that one session may hold.",
       &Settings::unacknowledged_replies_max, 1, kCoreDefaults.bounds.unacknowledged_replies_max,
       &Set<&kv::Bounds::unacknowledged_replies_max>},
      {"unacknowledged_reply_bytes_max", "Their total size.",
       &Settings::unacknowledged_reply_bytes_max, 1,
       kCoreDefaults.bounds.unacknowledged_reply_bytes_max,
       &Set<&kv::Bounds::unacknowledged_reply_bytes_max>},
      {"kept_reply_bytes_max", "A larger response is not kept for a retry.",
       &Settings::kept_reply_bytes_max, 1, kCoreDefaults.bounds.kept_reply_bytes_max,
       &Set<&kv::Bounds::kept_reply_bytes_max>},
      {"kept_replies_bytes_max", "The size of the responses of all sessions.",
       &Settings::kept_replies_bytes_max, 1, kCoreDefaults.bounds.kept_replies_bytes_max,
       &Set<&kv::Bounds::kept_replies_bytes_max>},
      {"reply_bytes_max", "The size of one response.", &Settings::reply_bytes_max, 1,
       kCoreDefaults.bounds.reply_bytes_max, &Set<&kv::Bounds::reply_bytes_max>},
      {"delay_min_us", "The least delay of a message.", &Settings::delay_min_us, 0, kHour},
      {"delay_spread_us", "A message takes up to this much longer.", &Settings::delay_spread_us, 0,
       kHour},
      {"tail_permille", "Messages that are delayed further.", &Settings::tail_permille, 0, 1000},
      {"delay_tail_us", "By up to this much.", &Settings::delay_tail_us, 0, kHour},
      {"loss_permille", "Messages that are lost.", &Settings::loss_permille, 0, 1000},
      {"duplicate_permille", "Messages that arrive twice.", &Settings::duplicate_permille, 0, 1000},
      {"in_order", "1: links keep the order of messages.", &Settings::in_order, 0, 1},
      {"cut_loses_in_flight", "1: cutting a link loses the messages in flight.",
       &Settings::cut_loses_in_flight, 0, 1},
      {"codec_permille", "Messages that are encoded and decoded.", &Settings::codec_permille, 0,
       1000},
      {"mangle_permille", "Of those, the ones that are also corrupted.", &Settings::mangle_permille,
       0, 1000},
      {"stray_permille", "Messages that also reach a wrong node, or come as another cluster's.",
       &Settings::stray_permille, 0, 1000},
      {"late_copy_permille", "Messages that arrive once more, much later.",
       &Settings::late_copy_permille, 0, 1000},
      {"late_copy_us", "By up to this much.", &Settings::late_copy_us, 0, kHour},
      {"link_bytes_per_second", "The bandwidth of each link; 0: no limit.",
       &Settings::link_bytes_per_second, 0, kMany},
      {"link_queue_bytes", "The size of a link's queue.", &Settings::link_queue_bytes, 1, kMany},
      {"tells_losses", "1: senders learn of lost messages; 2: also at once, while the link is cut.",
       &Settings::tells_losses, 0, 2},
      {"disk_min_us", "The least time of a write.", &Settings::disk_min_us, 0, kHour},
      {"disk_spread_us", "A write takes up to this much longer.", &Settings::disk_spread_us, 0,
       kHour},
      {"disk_stall_permille", "Writes that stall.", &Settings::disk_stall_permille, 0, 1000},
      {"disk_stall_us", "How long they stall.", &Settings::disk_stall_us, 0, kHour},
      {"disk_stall_timeout_us", "A leader steps down when its disk stalls for this long.",
       &Settings::disk_stall_timeout_us, 1, kHour, &Set<&R::disk_stall_timeout>},
      {"page_bytes", "The page size of both databases, a power of two.", &Settings::page_bytes,
       storage::kPageBytesMin, storage::kPageBytesMax},
      {"sector_bytes", "The unit of torn writes and corruption: 512 or 4096.",
       &Settings::sector_bytes, 512, 4096},
      {"disk_reserve_bytes", "With less free space, no data is added.",
       &Settings::disk_reserve_bytes, 0, kMany, &Set<&C::disk_reserve_bytes>},
      {"repair", "1: a node with corrupt files repairs itself, under the ID of a spare.",
       &Settings::repair, 0, 1},
      {"buggify",
       "The sum of the rare paths that nodes take now and then during the faults: 1 step down, 2 "
       "shortest election timeout, "
       "4 one entry in an append, 8 pause applying, 16 early checkpoint, 32 empty the cache, 64 "
       "queue a request, "
       "128 refuse a request, 256 drop a response, 512 slow load.",
       &Settings::buggify, 0, (1 << static_cast<int>(BuggifyPoint::kCount)) - 1},
      {"attempt_timeout_us", "When a client counts an attempt as lost.",
       &Settings::attempt_timeout_us, 1, kHour},
      {"patience_us", "When a client gives up an operation.", &Settings::patience_us, 1, kHour},
      {"reads_wait", "1: reads have no deadline at the node.", &Settings::reads_wait, 0, 1},
      {"session_permille", "Clients that use a session.", &Settings::session_permille, 0, 1000},
      {"session_ttl_us", "The TTL of their sessions.", &Settings::session_ttl_us, 1, kHour},
      {"session_owner_bytes", "The length of the name of a session's owner.",
       &Settings::session_owner_bytes, 0, kSessionOwnerBytesMax},
      {"value_bytes", "The size of values.", &Settings::value_bytes, 0, 1 << 20},
      {"in_flight_max", "Commands that a client with a session has in flight.",
       &Settings::in_flight_max, 1, 64},
      {"client_queue_max",
       "Outside the liveness phase, a client skips operations and scripts while it has this many.",
       &Settings::client_queue_max, 1, kMany},
      {"forward_permille", "Commands that go to any member, which forwards them.",
       &Settings::forward_permille, 0, 1000},
      {"trust_clocks",
       "1: reads that depend on clocks are judged even if the clocks exceed their bound.",
       &Settings::trust_clocks, 0, 1},
  };
  return fields;
}

}  // namespace lockstep::sim
