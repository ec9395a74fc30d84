// A plan describes one run: the cluster, its settings, and every fault and client operation with its time. It is
// generated from a seed (sim/plan/generate) or parsed (sim/plan/format), and executed by a World.

#ifndef LOCKSTEP_SIM_PLAN_PLAN_H_
#define LOCKSTEP_SIM_PLAN_PLAN_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/random.h"
#include "core/replica.h"
#include "core/types.h"
#include "server/node/base/settings.h"
#include "sim/base/sim_time.h"
#include "sim/plan/fault.h"
#include "sim/plan/operation.h"
#include "sim/plan/recording.h"

namespace lockstep::sim {

struct Application;

// The cluster ID for lockstepd's default cluster name. kBootstrapAsEtcd yields another ID, so code that may run in any
// plan must use SimNode::config().
inline constexpr ClusterId kCluster{0x314d3b508dc24d60};

// The values of Settings::bootstrap, which selects how the initial members start.
inline constexpr std::int64_t kBootstrapStatic = 0;  // --node-id and --peer
inline constexpr std::int64_t kBootstrapByList = 1;  // --bootstrap-expect and --discover
inline constexpr std::int64_t kBootstrapByDns = 2;   // --bootstrap-expect and --discovery-srv
inline constexpr std::int64_t kBootstrapAsEtcd = 3;  // etcd's --initial-cluster

// The values of Settings::etcd_release.
inline constexpr std::int64_t kNoEtcd = 0;
inline constexpr std::int64_t kEtcd3516 =
    1;  // an alarm turns off its permission checks, and replaces other alarms
inline constexpr std::int64_t kEtcd3536 = 2;  // an alarm only replaces other alarms
inline constexpr std::int64_t kEtcd371 = 3;

// Plans name the clusters up to this number, and up to this many machines of each but the first.
inline constexpr std::uint16_t kNamedClustersMax = 9;
inline constexpr std::int64_t kDeployedMachinesMax = 10;

inline constexpr ReplicaConfig kCoreDefaults;

// All parameters of a run besides its faults and operations. Times are in microseconds, which a plan's text represents
// exactly. setting_fields.cc has the description and the range of each field.
struct Settings {
  // The cluster and its clients.
  std::int64_t nodes = 3;
  std::int64_t spares = 0;  // the last nodes, which are not initial members
  std::int64_t bootstrap = kBootstrapStatic;
  std::int64_t etcd_srv = 0;     // 0 or 1: nodes with etcd's flags use --discovery-srv
  std::int64_t dns_aliases = 0;  // 0 or 1: machines that bootstrap see different SRV records
  std::int64_t auto_move = 1;    // 0 or 1
  std::int64_t start_day = 0;    // since 1 January 2000
  std::int64_t member_api_etcd_permille = 0;  // share of operator requests sent to etcd's API
  std::int64_t clients = 3;
  std::int64_t keys = 5;
  std::int64_t fault_phase_us = 30'000'000;  // time at which faults end

  // ReplicaConfig. Timeouts are shorter than the defaults, because runs are short.
  std::int64_t election_timeout_us = 500'000;
  std::int64_t heartbeat_interval_us = 100'000;
  std::int64_t retransmit_timeout_us = 250'000;
  std::int64_t snapshot_timeout_us = 2'000'000;
  std::int64_t append_entries_max = kCoreDefaults.raft.append_entries_max;
  std::int64_t append_bytes_max = kCoreDefaults.raft.append_bytes_max;
  std::int64_t appends_in_flight_max = kCoreDefaults.raft.appends_in_flight_max;
  std::int64_t uncommitted_bytes_max = kCoreDefaults.raft.uncommitted_bytes_max;
  std::int64_t entries_retained = kCoreDefaults.raft.entries_retained;
  std::int64_t snapshot_part_bytes = kCoreDefaults.raft.snapshot_part_bytes;
  std::int64_t snapshot_bytes_per_second = kCoreDefaults.raft.snapshot_bytes_per_second;
  std::int64_t snapshot_kept_us = 60'000'000;
  std::int64_t snapshot_log_bytes_max = kCoreDefaults.raft.snapshot_log_bytes_max;
  std::int64_t spills_log = 0;  // 1: for live followers; 2: also for silent ones
  std::int64_t spill_rots = 0;
  std::int64_t checkpoint_entries = kCoreDefaults.checkpoint_entries;
  std::int64_t checkpoint_bytes = kCoreDefaults.checkpoint_bytes;
  std::int64_t pending_requests_max = kCoreDefaults.limits.pending_requests_max;
  std::int64_t history_age_us = kCoreDefaults.history_age.ns / 1000;
  std::int64_t history_bytes = kCoreDefaults.history_bytes;
  std::int64_t cache_bytes = kCoreDefaults.cache_bytes;
  std::int64_t load_bytes = kCoreDefaults.load_bytes;
  std::int64_t load_spread_us = 0;  // maximum delay of a value load, and again of its result
  std::int64_t slice_units = kCoreDefaults.slice_units;
  std::int64_t work_unit_ns = 0;  // time that a node is busy for each unit of work
  std::int64_t large_read_bytes = kCoreDefaults.large_read_bytes;
  std::int64_t large_reads_bytes_max = kCoreDefaults.large_reads_bytes_max;
  std::int64_t exclusive_read_bytes = 0;
  std::int64_t backlog_bytes_max = kCoreDefaults.backlog_bytes_max;
  std::int64_t maintenance_interval_us = 0;  // between steps that scrub state.db; 0: never
  std::int64_t scrub_interval_us = 0;        // between the beginnings of passes
  std::int64_t compressed_bytes_min = 0;     // 0: requests are not compressed
  std::int64_t value_file_bytes_min = 1 << 20;
  std::int64_t starts_from_index = 0;  // 0 or 1: a start does not verify the values
  std::int64_t data_bytes_max = 0;     // the quota; 0: none
  std::int64_t watch_progress_us = 60'000'000;
  std::int64_t lease_reads = 0;  // 0 or 1; 2: only nodes with odd IDs
  // 1: nodes act on refused connections; 2: some of those reports are false.
  std::int64_t fast_failover = 0;
  std::int64_t early_election = 0;  // 0 or 1
  // The drift bound that nodes assume.
  std::int64_t clock_drift_ppm = kCoreDefaults.raft.clock_drift_ppm;
  // 1: each start randomizes some of the node's limits; 2: all that may differ, except request limits; 3: those too.
  std::int64_t own_limits = 0;
  // Until they restart, 1: all nodes run the previous release; 2: those with even IDs.
  std::int64_t upgrade = 0;

  // The services (sim/machine/node_services.h).
  std::int64_t node_tasks = 0;       // 0 or 1: nodes run their periodic tasks
  std::int64_t tiny_thresholds = 0;  // 1: each start picks tiny sizes; 2: also admission limits
  std::int64_t history_revisions_max = 0;
  std::int64_t backup_interval_us = 0;
  // Above 0, all clients and operators except those of sim/workload/scripts/auth_scripts.cc are root.
  // 1: members have peer certificates; 2: they have none, so no machine can join.
  std::int64_t auth = 0;
  std::int64_t jwt = 0;  // 0 or 1: logins get a JWT

  // kv::Bounds.
  std::int64_t renewal_window_us = kCoreDefaults.bounds.renewal_window.ns / 1000;
  std::int64_t sessions_max = kCoreDefaults.bounds.sessions_max;
  std::int64_t unacknowledged_replies_max = kCoreDefaults.bounds.unacknowledged_replies_max;
  std::int64_t unacknowledged_reply_bytes_max = kCoreDefaults.bounds.unacknowledged_reply_bytes_max;
  std::int64_t kept_reply_bytes_max = kCoreDefaults.bounds.kept_reply_bytes_max;
  std::int64_t kept_replies_bytes_max = kCoreDefaults.bounds.kept_replies_bytes_max;
  std::int64_t reply_bytes_max = kCoreDefaults.bounds.reply_bytes_max;

  // NetworkSettings.
  std::int64_t delay_min_us = 200;
  std::int64_t delay_spread_us = 2'000;
  std::int64_t tail_permille = 0;  // share of messages with a long delay
  std::int64_t delay_tail_us = 0;
  std::int64_t loss_permille = 0;
  std::int64_t duplicate_permille = 0;
  std::int64_t in_order = 0;             // 0 or 1
  std::int64_t cut_loses_in_flight = 1;  // 0 or 1
  std::int64_t codec_permille = 0;       // share of messages that are encoded and decoded
  std::int64_t mangle_permille = 0;      // share of those whose bytes are corrupted
  std::int64_t stray_permille = 0;       // share of messages that are misdelivered
  std::int64_t late_copy_permille = 0;   // share of messages that are duplicated much later
  std::int64_t late_copy_us = 0;
  std::int64_t link_bytes_per_second = 0;  // 0: unlimited
  std::int64_t link_queue_bytes = 1 << 20;
  std::int64_t reports_losses = 0;  // 1: senders learn of losses; 2: even while the link is cut
  std::int64_t reset_permille = 0;

  // Disks. A write takes disk_min_us plus up to disk_spread_us, and disk_stall_permille of the writes also stall.
  std::int64_t disk_min_us = 50;
  std::int64_t disk_spread_us = 500;
  std::int64_t disk_stall_permille = 0;
  std::int64_t disk_stall_us = 0;
  std::int64_t disk_stall_timeout_us = 5'000'000;  // a leader then steps down
  std::int64_t page_bytes = 4096;                  // SQLite page size: 512, 1024, 2048 or 4096
  std::int64_t sector_bytes = 512;                 // torn or corrupted as a unit: 512 or 4096
  std::int64_t disk_reserve_bytes = 16 << 20;      // with less free space no data is added
  // 0 or 1: nodes with corrupt files repair themselves, and get new IDs. A node that
  // cannot is replaced by the next spare.
  std::int64_t repair = 0;

  // The size of each machine. 0: unlimited.
  std::int64_t memory_bytes = 0;
  std::int64_t disk_bytes = 0;
  std::int64_t open_files = 0;
  std::int64_t disk_bytes_per_second = 0;

  // The saturated phase (sim/world/saturation.h), and its numbers of clients.
  std::int64_t saturated_rounds = 0;
  std::int64_t saturated_round_us = 1'000'000;
  std::int64_t saturated_keys = 64;
  std::int64_t saturated_value_bytes = 1000;
  std::int64_t writers = 0;
  std::int64_t listers = 0;
  std::int64_t visitors = 0;
  std::int64_t paused_watchers = 0;
  std::int64_t paused_listers = 0;
  std::int64_t paused_writers = 0;
  std::int64_t bulk_keys = 0;
  std::int64_t filling_key_bytes = 0;
  std::int64_t fills_disk = 0;  // 0 or 1
  std::int64_t absence_us = 0;
  std::int64_t repeats_faults = 0;  // 0 or 1
  std::int64_t contests = 0;        // 1: with greedy clients; 2: with paused clients
  std::int64_t crowds_port = 0;     // 0 or 1

  std::int64_t buggify = 0;  // a bit for each BuggifyPoint

  // Clients. An attempt times out after attempt_timeout_us, and an operation after patience_us.
  std::int64_t attempt_timeout_us = 1'000'000;
  std::int64_t patience_us = 5'000'000;
  std::int64_t reads_wait = 0;          // 1: reads have no deadline at the node; 2: nor writes
  std::int64_t session_permille = 800;  // share of clients that use a session
  std::int64_t session_ttl_us = 60'000'000;
  std::int64_t session_owner_bytes = 0;
  std::int64_t value_bytes = 16;
  std::int64_t in_flight_max = 1;  // concurrent commands of a client with a session
  // A client skips an operation while it has this many queued, and a script while it has this many running.
  std::int64_t client_queue_max = kMany;

  std::int64_t forward_permille = 0;       // share of commands sent to any member for forwarding
  std::int64_t history_etcd_permille = 0;  // share of recorded operations that use etcd's API

  // 0 or 1: reads that depend on clocks are checked even if the clocks exceed the drift bound.
  std::int64_t trust_clocks = 0;

  // How cluster 1 looks to cluster 2 (sim/world/procedures/remote_cluster.h).
  std::int64_t etcd_release = kNoEtcd;
  std::int64_t remote_watch_delay_us = 0;
  std::int64_t standby_epilogue = 0;

  // Provides the plan's application actions and the nodes' state machine. May be null. Must outlive the plan.
  const Application* application = nullptr;
  // The only client is an external program, and the plan has a recording in place of operations.
  bool serves_program = false;
  // The machines start when a procedure says so, with its flags. It also decides whether a failed start is correct.
  bool is_deployed = false;

  friend bool operator==(const Settings&, const Settings&) = default;
};

// Returns the defaults for an external program: the timeouts of lockstepd, with a fast network and fast disks.
Settings ProgramSettings();

// Returns lockstepd's defaults, for `machines` machines of which the first `members` begin the cluster.
Settings DeployedSettings(std::size_t members, std::size_t machines);

// A field of Settings, by name.
struct SettingField {
  const char* name;
  const char* help;  // for docs/simulator/plans.md
  std::int64_t Settings::*field;
  std::int64_t min;
  std::int64_t max;
  // Copies the value into the matching field of `config`. Null if there is no such field.
  void (*set)(std::int64_t value, ReplicaConfig* config) = nullptr;
};
const std::vector<SettingField>& SettingFields();

// The constant error of a node's clock.
struct ClockError {
  Duration offset;
  std::int64_t drift_ppm = 0;

  friend bool operator==(const ClockError&, const ClockError&) = default;
};

// The seed from which a plan was generated, before any editing or shrinking. It does not affect the run.
struct PlanOrigin {
  std::uint64_t seed = 0;
  bool is_beyond = false;  // beyond the fault model

  friend bool operator==(const PlanOrigin&, const PlanOrigin&) = default;
};

// Values of Application::parameters, by name.
using PlanParameters = std::map<std::string, std::string>;

struct Plan {
  std::uint64_t seed = 0;  // seeds the choices made during the run: delays, losses, timeouts
  Settings settings;
  std::vector<ClockError> clocks;            // one for each node
  std::vector<Fault> faults;                 // sorted by time
  std::vector<PlannedOperation> operations;  // sorted by time
  std::optional<PlanOrigin> origin = {};
  Recording recording = {};
  PlanParameters parameters = {};

  friend bool operator==(const Plan&, const Plan&) = default;
};

// Returns the limits of node `id`. With Settings::memory_bytes, they are derived as in lockstepd.
server::Settings ServerLimitsOf(const Settings& settings, NodeId id);
ReplicaConfig ReplicaConfigOf(const Settings& settings, NodeId id);

// Returns the state machine of the plan's application, or null.
const StateMachineType* StateMachineOf(const Settings& settings);

// Whether the cluster's kv::Bounds differ from a real server's.
bool HasCustomBounds(const Settings& settings);

// Randomizes one node's limits according to Settings::own_limits. Never lengthens a timeout, and never changes a value
// on which all nodes must agree.
void DrawLimits(const Settings& settings, Random random, ReplicaConfig* config);

// Returns an upper bound on the size of a key and its value as workload scripts write them.
inline std::uint64_t ScriptKeyBytes(const Settings& settings) {
  return static_cast<std::uint64_t>(settings.value_bytes) + 24;
}

// Only the writes of a `stalled-client` name this key.
inline constexpr char kKeyOfUnreadWrites[] = "never-written";

// Returns the credentials for requests that bypass the services.
inline kv::Credentials PrivilegedCredentials(const Settings& settings) {
  return settings.auth == 0 ? kv::Credentials() : kv::Credentials::Member();
}

// Operations planned from this time on wait for the liveness phase, in which the healed cluster must serve them.
inline SimTime LivenessLoadBegins(const Settings& settings) {
  return SimTime{} + Microseconds(settings.fault_phase_us + 5 * settings.election_timeout_us);
}

// Returns the number of initial members.
inline std::uint64_t InitialMemberCount(const Settings& settings) {
  return static_cast<std::uint64_t>(settings.nodes - settings.spares);
}

// Returns how many initial members may fail while the others remain a majority.
std::size_t Minority(const Settings& settings);

raft::Membership InitialMembership(const Settings& settings);

// Returns the lines of `plan` for one of its clusters, from `since` on, as the plan of a cluster with `settings`.
Plan PlanOfCluster(const Plan& plan, std::uint16_t cluster, const Settings& settings,
                   SimTime since);

bool HasFault(const Plan& plan, FaultKind kind);
bool HasAction(const Plan& plan, ClientAction action);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_PLAN_H_
