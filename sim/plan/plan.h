// A run as data: the cluster, its settings, every fault and every client operation with its time. A
// plan is drawn from a seed or read from text (sim/plan/generate), and executed by a World.

#ifndef LOCKSTEP_SIM_PLAN_PLAN_H_
#define LOCKSTEP_SIM_PLAN_PLAN_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/random.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/sim_time.h"
#include "sim/plan/fault.h"
#include "sim/plan/operation.h"

namespace lockstep::sim {

struct Application;

// The cluster of a plan: the one with lockstepd's default name. With kBootstrapAsEtcd it has another ID, so
// code that may run in any plan takes it from SimNode::config().
inline constexpr ClusterId kCluster{0x314d3b508dc24d60};

// The values of Settings::bootstrap: how the first members start.
inline constexpr std::int64_t kMembersGiven = 0;     // --node-id and --peer
inline constexpr std::int64_t kBootstrapByList = 1;  // --bootstrap-expect and --discover
inline constexpr std::int64_t kBootstrapByDns = 2;   // --bootstrap-expect and --discovery-srv
inline constexpr std::int64_t kBootstrapAsEtcd = 3;  // etcd's --initial-cluster

// What the core does unless it is told otherwise.
inline constexpr ReplicaConfig kCoreDefaults;

// Every number that a run depends on besides its faults and operations. Times are microseconds:
// what a plan's text can hold exactly. The fields' bounds are in setting_fields.cc.
struct Settings {
  // The cluster and its clients.
  std::int64_t nodes = 3;
  std::int64_t spares = 0;  // of the nodes, the last ones: they are no members at first
  std::int64_t bootstrap = kMembersGiven;
  std::int64_t member_api_etcd_permille = 0;  // of the operators' requests go to etcd's API
  std::int64_t clients = 3;
  std::int64_t keys = 5;
  std::int64_t fault_phase_us = 30'000'000;  // faults end then

  // ReplicaConfig and what it holds. Timeouts are shorter than by default, because runs are.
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
  std::int64_t checkpoint_entries = kCoreDefaults.checkpoint_entries;
  std::int64_t checkpoint_bytes = kCoreDefaults.checkpoint_bytes;
  std::int64_t pending_requests_max = kCoreDefaults.limits.pending_requests_max;
  std::int64_t history_age_us = kCoreDefaults.history_age.ns / 1000;
  std::int64_t history_bytes = kCoreDefaults.history_bytes;
  std::int64_t cache_bytes = kCoreDefaults.cache_bytes;
  std::int64_t load_bytes = kCoreDefaults.load_bytes;
  std::int64_t load_spread_us =
      0;  // a load of values takes up to so long, and its result as long again
  std::int64_t slice_units = kCoreDefaults.slice_units;
  std::int64_t work_unit_ns = 0;  // a node takes no input for so long after each unit of its work
  std::int64_t large_read_bytes = kCoreDefaults.large_read_bytes;
  std::int64_t large_reads_bytes_max = kCoreDefaults.large_reads_bytes_max;
  std::int64_t exclusive_read_bytes = 0;
  std::int64_t backlog_bytes_max = kCoreDefaults.backlog_bytes_max;
  std::int64_t maintenance_interval_us = 0;  // of scrubbing and shrinking state.db; 0: never
  std::int64_t starts_from_index = 0;        // 0 or 1: a start does not verify the values
  std::int64_t data_bytes_max = 0;           // the quota; 0: none
  std::int64_t watch_progress_us = 60'000'000;
  std::int64_t lease_reads = 0;  // 0 or 1; 2: nodes with odd numbers only
  // 1: nodes use it, and learn of refused connections; 2: also of some that nobody has refused
  std::int64_t fast_failover = 0;
  std::int64_t early_election = 0;  // 0 or 1
  // The bound that nodes reckon with.
  std::int64_t clock_drift_ppm = kCoreDefaults.raft.clock_drift_ppm;
  // 1: nodes have some limits of their own, and others at each start; 2: all that may differ, except
  // the limits of requests; 3: those too
  std::int64_t own_limits = 0;
  std::int64_t upgrade = 0;  // 1: nodes are of the first release until they start again; 2: only
      // those with even numbers; 3: those with even numbers are of release 0.2

  // The services (sim/machine/node_services.h).
  std::int64_t node_tasks = 0;  // 0 or 1: nodes run their periodic tasks
  std::int64_t tiny_thresholds =
      0;  // 1: each start draws tiny sizes; 2: also tiny admission limits
  std::int64_t history_revisions_max = 0;
  std::int64_t backup_interval_us = 0;
  // Above 0, all clients and operators but those of sim/workload/scripts/auth_scripts.cc are root. 1: members have
  // certificates; 2: they have none, so that nobody can join.
  std::int64_t auth = 0;
  std::int64_t jwt = 0;  // 0 or 1: logins get a JWT

  // kv::Bounds.
  std::int64_t sessions_max = kCoreDefaults.bounds.sessions_max;
  std::int64_t unacknowledged_replies_max = kCoreDefaults.bounds.unacknowledged_replies_max;
  std::int64_t unacknowledged_reply_bytes_max = kCoreDefaults.bounds.unacknowledged_reply_bytes_max;
  std::int64_t kept_reply_bytes_max = kCoreDefaults.bounds.kept_reply_bytes_max;
  std::int64_t kept_replies_bytes_max = kCoreDefaults.bounds.kept_replies_bytes_max;
  std::int64_t reply_bytes_max = kCoreDefaults.bounds.reply_bytes_max;

  // NetworkSettings.
  std::int64_t delay_min_us = 200;
  std::int64_t delay_spread_us = 2'000;
  std::int64_t tail_permille = 0;
  std::int64_t delay_tail_us = 0;
  std::int64_t loss_permille = 0;
  std::int64_t duplicate_permille = 0;
  std::int64_t in_order = 0;             // 0 or 1
  std::int64_t cut_loses_in_flight = 1;  // 0 or 1
  std::int64_t codec_permille = 0;
  std::int64_t mangle_permille = 0;
  std::int64_t stray_permille = 0;
  std::int64_t late_copy_permille = 0;
  std::int64_t late_copy_us = 0;
  std::int64_t link_bytes_per_second = 0;  // 0: whatever comes
  std::int64_t link_queue_bytes = 1 << 20;
  std::int64_t tells_losses = 0;  // 0 or 1; 2: also at once, while the link is cut

  // Disks: one write to log.db or state.db takes at least this long, and up to so much more; so
  // many in a thousand take a stall on top.
  std::int64_t disk_min_us = 50;
  std::int64_t disk_spread_us = 500;
  std::int64_t disk_stall_permille = 0;
  std::int64_t disk_stall_us = 0;
  std::int64_t disk_stall_timeout_us = 5'000'000;  // after which a leader gives up
  std::int64_t page_bytes = 4096;                  // of both databases: 512, 1024, 2048 or 4096
  std::int64_t sector_bytes = 512;                 // torn or corrupted as a unit: 512 or 4096
  std::int64_t disk_reserve_bytes = 16 << 20;      // with less room no data is added
  // 0 or 1: nodes with corrupt files repair themselves, and get the IDs of the spares. A node that
  // cannot is replaced by the next spare.
  std::int64_t repair = 0;

  // Clients: an attempt counts as lost after so long, an operation is given up after its patience.
  std::int64_t buggify = 0;  // a bit for each BuggifyPoint
  std::int64_t attempt_timeout_us = 1'000'000;
  std::int64_t patience_us = 5'000'000;
  std::int64_t reads_wait = 0;          // 1: reads have no deadline at the node; 2: nor writes
  std::int64_t session_permille = 800;  // of the clients work within a session
  std::int64_t session_ttl_us = 60'000'000;
  std::int64_t session_owner_bytes = 0;
  std::int64_t value_bytes = 16;
  std::int64_t in_flight_max = 1;  // commands that a client in a session has under way at once
  // A client skips an operation while this many of its own wait, and a script while this many run.
  std::int64_t client_queue_max = kMany;

  std::int64_t forward_permille = 0;  // of the commands go to any member, which passes them on

  // 0 or 1: reads that rest on clocks are judged whatever the clocks do, to see what becomes of
  // them beyond the bound.
  std::int64_t trust_clocks = 0;

  // Whose actions the plan may have, and whose state machine the nodes run. It must outlive the plan.
  const Application* application = nullptr;

  friend bool operator==(const Settings&, const Settings&) = default;
};

// A field of Settings, by name.
struct SettingField {
  const char* name;
  const char* help;  // for docs/simulator/plans.md
  std::int64_t Settings::*field;
  std::int64_t min;
  std::int64_t max;
  // Sets the field of the core that has this value; null if there is none.
  void (*set)(std::int64_t value, ReplicaConfig* config) = nullptr;
};
const std::vector<SettingField>& SettingFields();

// What is wrong with a node's clock all the time.
struct ClockError {
  Duration offset;
  std::int64_t drift_ppm = 0;

  friend bool operator==(const ClockError&, const ClockError&) = default;
};

// What a plan was drawn from, before it was edited or shrunk. It has no effect on a run.
struct PlanOrigin {
  std::uint64_t seed = 0;
  bool is_beyond = false;  // the fault model

  friend bool operator==(const PlanOrigin&, const PlanOrigin&) = default;
};

struct Plan {
  std::uint64_t seed = 0;  // of what is drawn while the plan runs: delays, losses, timeouts
  Settings settings;
  std::vector<ClockError> clocks;            // one for each node
  std::vector<Fault> faults;                 // by time
  std::vector<PlannedOperation> operations;  // by time
  std::optional<PlanOrigin> origin = {};

  friend bool operator==(const Plan&, const Plan&) = default;
};

// The settings as those who need them speak.
ReplicaConfig ReplicaConfigOf(const Settings& settings, NodeId id);

// That of the plan's application; null if there is none.
const StateMachineType* StateMachineOf(const Settings& settings);

// Whether the cluster has other kv::Bounds than a server.
bool HasOwnBounds(const Settings& settings);

// Draws what one node has by itself, as Settings::own_limits says. What the nodes of a cluster must
// agree on stays as it is, and no timeout grows.
void DrawLimits(const Settings& settings, Random random, ReplicaConfig* config);

// A bound on a key of a script together with its value.
inline std::uint64_t ScriptKeyBytes(const Settings& settings) {
  return static_cast<std::uint64_t>(settings.value_bytes) + 24;
}

// For requests that bypass the services.
inline kv::Credentials PrivilegedIn(const Settings& settings) {
  return settings.auth == 0 ? kv::Credentials() : kv::Credentials::Member();
}

// Operations from this time on are the load of the liveness phase. They wait until that begins.
inline SimTime LivenessLoadBegins(const Settings& settings) {
  return SimTime{} + Microseconds(settings.fault_phase_us + 5 * settings.election_timeout_us);
}

// The number of first members.
inline std::uint64_t Founders(const Settings& settings) {
  return static_cast<std::uint64_t>(settings.nodes - settings.spares);
}

// The most of the first members that the others are a majority without.
std::size_t Minority(const Settings& settings);

// The members of the cluster as it begins.
raft::Membership BeginningOf(const Settings& settings);

bool HasFault(const Plan& plan, FaultKind kind);
bool HasAction(const Plan& plan, ClientAction action);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_PLAN_H_
