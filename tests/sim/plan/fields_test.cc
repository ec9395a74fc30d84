// Seeds must vary every field of a request and of a node's configuration. A new field stops this file from compiling
// until it is listed, and then fails a test until seeds vary it.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <unordered_map>
#include <variant>
#include <vector>

#include "absl/strings/str_split.h"
#include "core/replica.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/generate/draw.h"
#include "sim/trace/trace.h"
#include "sim/world/world.h"
#include "tests/sim/seed_search.h"

namespace lockstep::sim {
namespace {

// Collects the distinct values of each field.
class FieldValues {
 public:
  template <class... Field>
  void AddFields(const std::vector<std::string>& names, const Field&... fields) {
    std::size_t i = 0;
    (Add(names[i++], fields), ...);
  }

  // Returns the fields that have had only one value, and the variants that have missed an alternative.
  std::set<std::string> Constant() const {
    std::set<std::string> constant;
    for (const auto& [name, field] : fields_) {
      if (field.values.size() < field.wanted) {
        constant.insert(name);
      }
    }
    return constant;
  }

 private:
  struct Seen {
    std::set<std::string> values;
    std::size_t wanted = 2;
  };

  void Add(const std::string& name, const Bytes& value) { Add(name, std::string(value.view())); }
  void Add(const std::string& name, const kv::UserLimits& limits) { Add(name, limits.size()); }
  void Add(const std::string& name, const std::string& value) {
    Seen& field = fields_[name];
    if (field.values.size() < field.wanted) {
      field.values.insert(value);
    }
  }
  template <class T>
  void Add(const std::string& name, const std::optional<T>& value) {
    Add(name, value.has_value());
    if (value.has_value()) {
      Add(name, *value);
    }
  }
  template <class T>
  void Add(const std::string& name, const std::vector<T>& values) {
    Add(name, values.size());
    for (const T& value : values) {
      Add(name, value);
    }
  }
  template <class... T>
  void Add(const std::string& name, const std::variant<T...>& value) {
    // No client sends a StandbyCommand. Only a standby proposes it.
    fields_[name + " alternatives"].wanted =
        ((std::is_same_v<T, kv::StandbyCommand> ? 0U : 1U) + ...);
    Add(name + " alternatives", value.index());
    std::visit([&](const auto& held) { Add(name, held); }, value);
  }
  template <class T>
  void Add(const std::string& name, const T& value) {
    if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
      Add(name, std::to_string(static_cast<std::uint64_t>(value)));
    } else if constexpr (std::is_pointer_v<T>) {
      Add(name, value != nullptr);
    } else if constexpr (requires { value.ns; }) {
      Add(name, value.ns);
    } else if constexpr (requires { value.Next(); }) {
      Add(name, value.value);
    } else {
      RecordFields(*this, value);
    }
  }

  std::unordered_map<std::string, Seen> fields_;
};

std::vector<std::string> QualifiedNames(const std::string& type, const std::string& fields) {
  std::vector<std::string> names = absl::StrSplit(fields, ", ");
  for (std::string& name : names) {
    name.insert(0, type + ".");
  }
  return names;
}

#define FIELDS(Type, ...)                                           \
  void RecordFields(FieldValues& values, const Type& object) {      \
    static const auto kNames = QualifiedNames(#Type, #__VA_ARGS__); \
    const auto& [__VA_ARGS__] = object;                             \
    values.AddFields(kNames, __VA_ARGS__);                          \
  }

FIELDS(raft::Config, cluster, id, incarnation, election_timeout, heartbeat_interval,
       disk_stall_timeout, retransmit_timeout, snapshot_timeout, fast_failover, early_election,
       unanimous_bootstrap, lease_reads, clock_drift_ppm, append_entries_max, append_bytes_max,
       appends_in_flight_max, window_bytes_min, held_messages_max, uncommitted_bytes_max,
       entries_retained, entries_retained_bytes, snapshot_part_bytes, snapshot_bytes_per_second,
       snapshot_kept, snapshot_log_bytes_max, snapshot_log_growth_max, spills_log, spill_bytes_max)
FIELDS(Limits, key_bytes_max, value_bytes_max, transaction_operations_max, request_bytes_max,
       pending_requests_max)
FIELDS(kv::Bounds, sessions_max, unacknowledged_replies_max, unacknowledged_reply_bytes_max,
       kept_reply_bytes_max, kept_replies_bytes_max, reply_bytes_max, renewal_window)
FIELDS(WatchLimits, unread_bytes_max, versions_at_once, event_bytes_max, revision_bytes_max,
       large_bytes, large_bytes_max, watches_max)
FIELDS(ReplicaConfig, consensus, limits, checkpoint_entries, checkpoint_bytes, digest_interval,
       history_age, history_bytes, watch_progress_interval, disk_reserve_bytes, data_bytes_max,
       index_bytes_max, cache_bytes, backlog_bytes_max, read_bytes_max, large_reads_bytes_max,
       scrub_bytes_per_second, scrub_interval, audits, bounds, watch_limits, large_read_bytes,
       load_bytes, slice_units, maintenance_interval, segment_bytes, commit_notice_delay,
       state_machine, exclusive_read_bytes, read_and_index_bytes_max, history_revisions,
       history_revisions_interval, memory_bytes_max)

void RecordFields(FieldValues& values, const kv::Transaction& object);
FIELDS(kv::KeyRange, key, end)
FIELDS(kv::Condition, key, target, comparison, value, number, end)
FIELDS(kv::Get, key)
FIELDS(kv::Put, key, value, without_previous, lease, keeps_value, keeps_lease, compressed)
FIELDS(kv::Delete, key)
FIELDS(kv::Range, keys, revision, limit, order, target, mod_revision_min, mod_revision_max,
       create_revision_min, create_revision_max, keys_only, count_only)
FIELDS(kv::DeleteRange, keys, without_previous)
FIELDS(kv::Nested, transaction)
FIELDS(kv::Transaction, conditions, then, otherwise)
FIELDS(kv::OpenSession, time_to_live, owner)
FIELDS(kv::CloseSession, session)
FIELDS(kv::Invocation, machine, input)
FIELDS(kv::Transact, session, sequence, acknowledged, transaction, invocation)
FIELDS(kv::Compact, revision, advances)
FIELDS(kv::GrantLease, lease, time_to_live, owner)
FIELDS(kv::RevokeLease, lease)
FIELDS(kv::RenewLease, lease)
FIELDS(kv::Credentials, proof, name, number)
FIELDS(kv::Permission, key, end, type)
FIELDS(kv::AuthChange, action, user, role, password_hash, no_password, permission, limits)
FIELDS(kv::LogIn, user, password_hash, token_digest, time_to_live)
FIELDS(kv::Alarm, member, type)
FIELDS(kv::SetAlarm, alarm, is_active)
FIELDS(kv::AuthQuery, kind, name)
void RecordFields(FieldValues&, const kv::RenewToken&) {}
void RecordFields(FieldValues&, const kv::StandbyCommand&) {}
FIELDS(Read, keys, consistency, max_age, sessions, range, transaction, leases, lease, auth,
       without_keys, query, memory_bytes_max, is_buffered)
FIELDS(raft::NewMember, incarnation, peer_address, client_address, priority, promote, replaces,
       keeps_standing, rules_known, origin)
FIELDS(raft::StandingChange, id, standing)
FIELDS(raft::MemberUpdate, id, peer_address, client_address, priority, promote_replacing)
FIELDS(raft::MembershipChange, add, standings, updates)
FIELDS(TransferLeadership, target)
FIELDS(Cost, log_bytes, work, returns_values, depends_on_data)
FIELDS(Request, id, deadline, body, forwards, waits_for_leader, credentials, client,
       running_deadline, is_buffered, encoded, cost, continues_call)

TEST(FieldsTest, TheNodesOfAClusterDifferInEverySettingThatMayDiffer) {
  std::optional<std::set<std::string>> never_differ;
  FieldValues all_clusters;
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    const Settings settings = DrawPlan(seed, Budget::kWithin).settings;
    FieldValues values;
    for (std::uint64_t id = 1; id <= static_cast<std::uint64_t>(settings.nodes); ++id) {
      ReplicaConfig config = ReplicaConfigOf(settings, NodeId{id});
      if (settings.own_limits != 0) {
        DrawLimits(settings, Random(seed).Child(id), &config);
      }
      EXPECT_EQ(raft::Validate(config.raft), "");
      RecordFields(values, config);
      RecordFields(all_clusters, config);
    }
    const std::set<std::string> constant = values.Constant();
    never_differ = never_differ.value_or(constant);
    std::erase_if(*never_differ, [&](const std::string& name) { return !constant.contains(name); });
  }
  // The last one follows from the server's flags, and the step `deploy` varies those.
  const std::set<std::string> identity = {"raft::Config.cluster", "raft::Config.incarnation",
                                          "raft::Config.unanimous_bootstrap"};
  std::erase_if(*never_differ, [](const std::string& name) {
    return name.starts_with("kv::Bounds.") || name == "ReplicaConfig.state_machine";
  });
  EXPECT_EQ(*never_differ, identity);
  EXPECT_EQ(all_clusters.Constant(), identity);
}

TEST(FieldsTest, SeedsVaryEveryRequestField) {
  struct Listener : NodeListener {
    void RequestArrives(const SimNode&, const Request& request) override {
      RecordFields(values, request);
    }
    FieldValues values;
  } listener;
  const std::set<std::string> exempt = {
      "Request.running_deadline",              // released, but the server no longer sets it
      "kv::GrantLease.owner",                  // the state machine sets it
      "kv::Nested.transaction",                // is always one
      "raft::MemberUpdate.promote_replacing",  // no API sets it
      "raft::NewMember.rules_known",           // machines that join are of this release
      "raft::NewMember.keeps_standing",  // only a repair sets these two, and few seeds have one
      "raft::NewMember.origin",
  };
  std::set<std::string> unvaried = {"all"};
  const auto has_users = [](const Plan& plan) { return HasAction(plan, ClientAction::kAuthUser); };
  const auto has_alarms = [](const Plan& plan) { return HasAction(plan, ClientAction::kAlarm); };
  const SearchHints hints = {
      {"Request.body alternatives", has_alarms},
      {"kv::Alarm.member", has_alarms},
      {"kv::Alarm.type", has_alarms},
      {"kv::SetAlarm.is_active", has_alarms},
      {"kv::AuthChange.limits",
       [](const Plan& plan) { return HasAction(plan, ClientAction::kAuthTenant); }},
      {"kv::Credentials.number", has_users},
      {"kv::LogIn.password_hash", has_users},
      {"kv::LogIn.time_to_live", has_users},
      {"kv::LogIn.token_digest", has_users},
      {"kv::LogIn.user", has_users},
      {"raft::MemberUpdate.peer_address",
       [](const Plan& plan) { return HasFault(plan, FaultKind::kMove); }},
      {"raft::MembershipChange.add", AddsMembers},
      {"raft::NewMember.priority", AddsMembers},
  };
  SearchSeeds(800, unvaried, hints, [&](const Plan& plan) {
    Trace trace;
    World world(plan, trace);
    for (std::uint64_t id = 1; id <= world.cluster().node_count(); ++id) {
      world.cluster().node(NodeId{id}).AddListener(&listener);
    }
    world.Start();
    world.RunUntil(SimTime{} + Microseconds(plan.settings.fault_phase_us));
    unvaried = listener.values.Constant();
    std::erase_if(unvaried, [&](const std::string& name) { return exempt.contains(name); });
  });
  EXPECT_EQ(unvaried, std::set<std::string>());
}

}  // namespace
}  // namespace lockstep::sim
