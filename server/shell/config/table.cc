#include "server/shell/config/table.h"

#include <filesystem>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/base/parsing.h"
#include "core/kv/codec.h"
#include "net/srv.h"
#include "server/shell/config/rows.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kHour = 3'600'000;  // in milliseconds
constexpr std::uint64_t kYear = 366 * 24 * kHour;
constexpr std::uint64_t kGiB = 1 << 30;

constexpr Word kOn{"on", true};
constexpr Word kOff{"off", false};

constexpr char kOwnPeer[] = "from --peer";

absl::Status CheckClusterName(const std::string& name) {
  return name.empty() || name.size() > 128
             ? absl::InvalidArgumentError("the cluster name must have 1 to 128 bytes")
             : absl::OkStatus();
}

absl::Status CheckDataDir(const std::string& path) {
  if (path.empty()) {
    return absl::InvalidArgumentError("the path is empty");
  }
  if (std::error_code error; path.front() == '~' && !std::filesystem::exists(path, error)) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", path, "': ~ is only expanded by a shell; give the full path"));
  }
  return absl::OkStatus();
}

// For values that are validated when they are used.
absl::Status AcceptAny(const std::string&) { return absl::OkStatus(); }

std::vector<Setting> MakeSettings() {
  using S = Settings;
  using C = ReplicaConfig;
  using R = raft::Config;
  using L = Limits;
  return {
      Number("node-id", "Node", "ID", 1, INT64_MAX, &S::node_id,
             "ID of this node in the cluster. Required unless the node joins or uses "
             "bootstrap-expect.")
          .OnceMember(&NodeIdOverride),
      Text("cluster-name", "Node", "NAME", &CheckClusterName, &S::cluster_name,
           "Name of the cluster. Nodes with another name are rejected, and a data directory "
           "belongs to one cluster permanently.")
          .OnceMember(&NoOverride),
      Text("data-dir", "Node", "PATH", &CheckDataDir, &S::data_dir,
           "Path to the data directory, created if absent. Required.")
          .OnceMember(&NoOverride),
      Either("initial-cluster-state", "Node", {"new", false}, {"existing", true}, &S::expects_data,
             "State expected at startup: with 'existing', the node refuses an empty data-dir. Set "
             "it after the first start, because a node that has lost its data must not return "
             "under its old node-id.")
          .OnceMember(&ClusterStateOverride),
      Either("repair", "Node", kOn, kOff, &S::repair,
             "Automatic repair: a member with corrupt files rejoins under a new ID, moves them "
             "aside and is rebuilt from its peers. With 'off' it refuses to start.")
          .OnceMember(&NoOverride),
      Either("auto-move", "Node", kOn, kOff, &S::auto_move,
             "Let a member start at a new peer address on its own data directory. A copy of the "
             "files always needs moved-from, but a clone of the whole volume looks like the "
             "original: with 'off', every move needs it.")
          .OnceMember(&NoOverride),
      Listen(
          "moved-from", "Node", "", &S::moved_from,
          "Previous peer address of a member that has moved, and will never run there again. "
          "Needed for one start if its files were copied. The host 0.0.0.0 stands for any address.")
          .OnceMember(&NoOverride),
      Either("allow-empty-cluster", "Node", kOn, kOff, &S::allow_empty_cluster,
             "Bootstrap an empty cluster with a majority of the listed members instead of all, and "
             "although backup-dir holds backups. A running member of a lost cluster still expels "
             "the node.")
          .OnceMember(&NoOverride),
      MemberList("peer", "Node", &S::members,
                 "ID, peer address and client address of a member. Give it once for each member, "
                 "this node included, and the same on all of them. After bootstrap, it only serves "
                 "to find members that have moved. Required with node-id.")
          .OnceMember(&PeersOverride),

      DialedList(
          "join", "Joining", &S::join,
          "Peer or client address of a member of the cluster to join; once for each member to try. "
          "Use the peer address if clients and members have different CAs. Replaces node-id and "
          "peer. After the node has joined, it only serves to find members that have moved. With "
          "auto-join: a peer address beyond discover at which to look for the cluster first.")
          .OnceMember(&JoiningOverride),
      Number("bootstrap-expect", "Joining", "MACHINES", 1, raft::kMembersMax, &S::bootstrap_expect,
             "Number of nodes that bootstrap a new cluster together, all started with the same "
             "flags. Exactly one cluster is created, once all are reachable. Replaces node-id, "
             "peer and join; ignored once the node is a member.")
          .OnceMember(&JoiningOverride),
      DialedList("discover", "Joining", &S::discover,
                 "Peer address of a node that takes part in bootstrap-expect; once for each node, "
                 "this one included.")
          .OnceMember(&NoOverride),
      Either("auto-join", "Joining", kOn, kOff, &S::auto_join,
             "Join a cluster that is already bootstrapped, instead of exiting, if the node has "
             "bootstrap-expect and no data. The node replaces the member that has its peer "
             "address, if there is one.")
          .OnceMember(&NoOverride),
      Text("discovery-srv", "Joining", "DOMAIN", &net::CheckDomain, &S::discovery_srv,
           "Domain whose SRV records replace join: _lockstep-client._tcp.DOMAIN and, with peer "
           "TLS, _lockstep-peer._tcp.DOMAIN. With bootstrap-expect, the latter replace discover.")
          .OnceMember(&NoOverride),
      Text("dns-server", "Joining", "IP:PORT", &net::CheckDnsServer, &S::dns_server,
           "DNS server for discovery-srv. Default: the system's.")
          .OnceMember(&NoOverride),
      Either("join-as", "Joining", {"voter", false}, {"learner", true}, &S::join_as_learner,
             "Role after joining. A voter starts as a learner and is promoted once it has caught "
             "up; a learner stays one until 'lockstepctl member promote'.")
          .OnceMember(&JoinAsOverride),
      Number("join-replaces", "Joining", "ID", 1, INT64_MAX, &S::join_replaces,
             "ID of the member to replace. It is removed in the same step in which this node "
             "becomes a voter.")
          .OnceMember(&JoinReplacesOverride),
      Number("join-priority", "Joining", "NUMBER", 0, UINT32_MAX, &S::join_priority,
             "Leadership priority of a joining node. A leader transfers leadership to a voter with "
             "a higher priority.")
          .OnceMember(&JoinPriorityOverride),
      Dialed("advertise-peer", "Joining", &S::advertise_peer,
             "Peer address to advertise to the other members. Default: this node's entry in "
             "discover or the SRV records, or else listen-peer.")
          .OnceMember(&NoOverride),
      Dialed("advertise-client", "Joining", &S::advertise_client,
             "Client address to advertise. Default: listen-client.")
          .OnceMember(&NoOverride),

      Listen("listen-peer", "Addresses", kOwnPeer, &S::listen_peer,
             "Address to listen on for peers."),
      Listen("listen-client", "Addresses", kOwnPeer, &S::listen_client,
             "Address to listen on for clients."),
      Listen("listen-metrics", "Addresses", "off", &S::listen_metrics,
             "Address to serve Prometheus metrics (/metrics) and health endpoints on, or 'off'."),
      TextList("cors", "Addresses", "ORIGIN", &S::cors_origins,
               "Origin of web pages that may use the API, such as https://app.example.com; once "
               "for each. Requests of other pages are refused."),

      Text("cert-file", "Encryption", "PATH", &AcceptAny, &S::cert_file,
           "Path to the server certificate chain (PEM) for clients. If set, clients must use TLS. "
           "A renewed file is loaded within seconds."),
      Text("key-file", "Encryption", "PATH", &AcceptAny, &S::key_file,
           "Path to the private key (PEM, without a passphrase) of cert-file."),
      Text("trusted-ca-file", "Encryption", "PATH", &AcceptAny, &S::trusted_ca_file,
           "Path to the CA bundle (PEM) that verifies client certificates. If set, clients must "
           "present one (mutual TLS)."),
      Either("client-cert-auth", "Encryption", kOn, kOff, &S::client_cert_auth,
             "Require client certificates even without trusted-ca-file; they are then verified by "
             "the system's CAs."),
      Either("auto-tls", "Encryption", kOn, kOff, &S::auto_tls,
             "Generate a self-signed certificate for clients, in place of cert-file. This encrypts "
             "but does not authenticate: clients must skip verification."),
      Text("peer-cert-file", "Encryption", "PATH", &AcceptAny, &S::peer_cert_file,
           "Path to the certificate (PEM) for incoming and outgoing peer connections. Enables peer "
           "TLS; set it on all members or on none."),
      Text("peer-key-file", "Encryption", "PATH", &AcceptAny, &S::peer_key_file,
           "Path to the private key (PEM, without a passphrase) of peer-cert-file."),
      Text("peer-trusted-ca-file", "Encryption", "PATH", &AcceptAny, &S::peer_trusted_ca_file,
           "Path to the CA bundle (PEM) that verifies peer certificates. Required with "
           "peer-cert-file."),
      Text("peer-secret-file", "Encryption", "PATH", &AcceptAny, &S::peer_secret_file,
           "Path to a secret that proves membership, besides those that members generate. Without "
           "peer-cert-file, a node needs one to join a cluster whose client port is protected."),
      Either("peer-auto-tls", "Encryption", kOn, kOff, &S::peer_auto_tls,
             "Generate a self-signed certificate for peer connections. This encrypts but does not "
             "authenticate. Set it on all members or on none."),
      Either("peer-skip-client-san-verification", "Encryption", kOn, kOff,
             &S::peer_skip_client_san_verification,
             "Accept a peer from any source address. With 'off', the address must be in its "
             "certificate's subjectAltName."),
      OneOf("tls-min-version", "Encryption", "TLS1.2|TLS1.3", {"TLS1.2", "TLS1.3"},
            &S::tls_version_min, "Minimum TLS version of incoming and outgoing connections."),
      OneOf("tls-max-version", "Encryption", "TLS1.2|TLS1.3", {"TLS1.2", "TLS1.3"},
            &S::tls_version_max, "Maximum TLS version of incoming and outgoing connections."),
      Text("cipher-suites", "Encryption", "NAME,...", &AcceptAny, &S::cipher_suites,
           "TLS 1.2 cipher suites, by names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256. "
           "Default: all secure ones."),

      Number("election-timeout-ms", "Timing", kMilliseconds, 10, kHour, &R::election_timeout,
             "Election timeout. A follower that hears from no leader for one to two times this "
             "duration starts an election."),
      Number("heartbeat-ms", "Timing", kMilliseconds, 1, kHour, &R::heartbeat_interval,
             "Interval of the leader's heartbeats. At most a third of election-timeout-ms."),
      Either("fast-failover", "Timing", kOn, kOff, &R::fast_failover,
             "Start an election as soon as the leader refuses connections and has missed a "
             "heartbeat. No effect with lease-reads."),
      Either("early-election", "Timing", kOn, kOff, &R::early_election,
             "Start an election immediately after a restart, without waiting for "
             "election-timeout-ms. No effect with lease-reads."),
      Number("retransmit-ms", kInternalGroup, kMilliseconds, 1, kHour, &R::retransmit_timeout,
             "Time after which an unacknowledged AppendEntries request is considered lost. "
             "Extended automatically on slow or distant links."),
      Number("snapshot-timeout-ms", kInternalGroup, kMilliseconds, 1, kHour, &R::snapshot_timeout,
             "Time after which an unacknowledged snapshot chunk is considered lost. Extended "
             "automatically on slow links."),
      Number("disk-stall-timeout-ms", "Timing", kMilliseconds, 10, kHour, &R::disk_stall_timeout,
             "Time that a disk write may stall before the node gives up leadership and ends its "
             "streams. At least election-timeout-ms."),
      Number("shutdown-timeout-ms", "Timing", kMilliseconds, 0, kHour, &S::shutdown_timeout,
             "Maximum time that a graceful shutdown waits for requests in flight and the final "
             "checkpoint."),

      Either("lease-reads", "Reads", kOn, kOff, &R::lease_reads,
             "Serve lease reads as leader, and grant leases to other leaders; with 'off' they are "
             "served as linearizable reads. The node then does not vote within election-timeout-ms "
             "of its start. Before turning this off or lowering election-timeout-ms, keep the node "
             "stopped for the old election-timeout-ms."),
      Number("clock-drift-ppm", "Reads", "MILLIONTHS", 0, 500'000, &R::clock_drift_ppm,
             "Maximum drift of any node's clock, in parts per million. Lease reads and "
             "bounded-staleness reads depend on it."),

      Number("append-entries-max", kInternalGroup, "ENTRIES", 1, 1'000'000, &R::append_entries_max,
             "Maximum number of entries in one AppendEntries request."),
      Number("append-bytes-max", kInternalGroup, kBytes, 1, kGiB, &R::append_bytes_max,
             "Maximum size of one AppendEntries request; one entry is always allowed."),
      Number("appends-in-flight-max", kInternalGroup, "APPENDS", 1, 100'000,
             &R::appends_in_flight_max,
             "Maximum number of unacknowledged AppendEntries requests per follower."),
      Number("uncommitted-bytes-max", kInternalGroup, kBytes, 1, 64 * kGiB,
             &R::uncommitted_bytes_max,
             "Maximum size of uncommitted entries. Each member may fill an equal part; further "
             "writes wait."),
      Number("entries-retained", kInternalGroup, "ENTRIES", 0, 1'000'000'000, &R::entries_retained,
             "Number of applied entries kept in the log after a checkpoint, so that a slightly "
             "lagging follower needs no snapshot. Unless this or entries-retained-bytes is given, "
             "a leader also keeps on disk what an absent member misses."),
      Number(
          "entries-retained-bytes", kInternalGroup, kBytes, 0, 64 * kGiB,
          &R::entries_retained_bytes,
          "Maximum total size of the entries that entries-retained keeps, in memory and on disk."),

      Number("snapshot-part-bytes", kInternalGroup, kBytes, 1, 64 << 20, &R::snapshot_part_bytes,
             "Approximate size of a chunk of a snapshot sent to a follower; one key is always "
             "allowed."),
      Number("snapshot-bytes-per-second", "Limits", kBytes, 1000, 64 * kGiB,
             &R::snapshot_bytes_per_second,
             "Maximum rate at which a leader sends snapshots, to all followers together."),
      Number("snapshot-kept-ms", kInternalGroup, kMilliseconds, 1, kHour, &R::snapshot_kept,
             "Time for which an interrupted snapshot transfer can be resumed. At least "
             "snapshot-timeout-ms."),
      Number("snapshot-log-bytes-max", kInternalGroup, kBytes, 0, 64 * kGiB,
             &R::snapshot_log_bytes_max,
             "Maximum size of the log that a leader keeps in memory for a live follower that lags "
             "or is receiving a snapshot. The rest is kept on disk."),

      Number(
          "memory-bytes-max", "Memory", kBytes, 0, 1024 * kGiB * 64, &S::memory_bytes_max,
          "Memory limit of the node. Requests wait for memory, and are refused if they can "
          "never fit. "
          "Other limits are caps within it. 0: four fifths of the limit of the cgroup, or of the "
          "machine's memory. At least 64 MiB."),
      Number("cache-bytes", "Limits", kBytes, 0, 1024 * kGiB, &C::cache_bytes,
             "Size of the cache of values. Other values are read from disk when needed."),

      Number("key-bytes-max", "Limits", kBytes, 1, kGiB, &L::key_bytes_max,
             "Maximum size of a key."),
      Number("value-bytes-max", "Limits", kBytes, 0, kRequestBytesMaxMax, &L::value_bytes_max,
             "Maximum size of a value."),
      Number("transaction-operations-max", "Limits", "OPERATIONS", 1, kv::kCommandOperationsMax,
             &L::transaction_operations_max,
             "Maximum number of conditions in a transaction, and of operations in each of its "
             "branches."),
      Number("request-bytes-max", "Limits", kBytes, 1, kRequestBytesMaxMax, &L::request_bytes_max,
             "Maximum size of a request."),
      Number("pending-requests-max", kInternalGroup, "REQUESTS", 1, 10'000'000,
             &L::pending_requests_max,
             "Maximum number of requests in flight in the replica; further ones wait."),
      Number("queued-requests-max", kInternalGroup, "REQUESTS", 1, 10'000'000,
             &S::queued_requests_max,
             "Maximum number of requests that wait for the replica. Beyond it, flow control holds "
             "gRPC clients back, and JSON requests are refused."),
      Number("queued-peer-bytes-max", kInternalGroup, kBytes, 1 << 20, 64 * kGiB,
             &S::queued_peer_bytes_max,
             "Maximum size of queued messages from peers. Beyond it, messages are dropped and "
             "later retransmitted."),
      Number("answers-bytes-max", kInternalGroup, kBytes, 1 << 20, 64 * kGiB,
             &S::response_bytes_max,
             "Maximum size of responses that clients have not received yet. Half is for large "
             "reads, half for other requests. One response is always allowed."),
      Number("open-files-max", "Limits", "FILES", 256, 1 << 20, &S::open_files_max,
             "Limit of open files and connections that the node raises its own to, up to the "
             "system's hard limit. A higher inherited limit stays. Each "
             "client takes one; some are reserved for peers, monitoring and data files."),
      Number("client-threads", "Limits", "THREADS", 0, 64, &S::client_threads,
             "Number of threads that serve client connections; each connection stays on one. 0: "
             "half of the processors that the affinity mask and the cgroup's quota allow, from 1 "
             "to 8."),

      Number("checkpoint-entries", kInternalGroup, "ENTRIES", 1, 1'000'000'000,
             &C::checkpoint_entries, "Number of log entries after which a checkpoint is written."),
      Number("checkpoint-bytes", kInternalGroup, kBytes, 1, 64 * kGiB, &C::checkpoint_bytes,
             "Total size of log entries after which a checkpoint is written."),
      Number("history-age-ms", "History", kMilliseconds, 0, kYear, &C::history_age,
             "Retention time of key history (MVCC), for reads at old revisions and for watches; "
             "older revisions are compacted. 0: unlimited. The leader's value applies."),
      Number("history-bytes-max", "History", kBytes, 0, 1024 * kGiB, &C::history_bytes,
             "Maximum size of key history; beyond it, old revisions are compacted early. 0: "
             "limited only by the disk, the quota and memory-bytes-max."),
      Number("watch-progress-ms", "History", kMilliseconds, 100, kYear, &C::watch_progress_interval,
             "Interval of progress notifications on idle watches."),

      Text("auth-token", "Authentication", "KIND", &AcceptAny, &S::auth_token,
           "Token type: simple, or jwt,sign-method=RS256,priv-key=FILE[,pub-key=FILE][,ttl=5m]. "
           "Must be the same on all members."),
      Number("auth-token-ttl-ms", "Authentication", kMilliseconds, 1000, 365 * 24 * 3'600'000ULL,
             &S::auth_token_ttl, "Time that a simple token stays valid after its last use."),
      Number("bcrypt-cost", "Authentication", "NUMBER", 4, 31, &S::bcrypt_cost,
             "Cost of new bcrypt password hashes. Each increment doubles the time of a login."),
      Text("audit-log", "Authentication", "PATH", &AcceptAny, &S::audit_log,
           "Path to the audit log: one JSON line, with the user, for each change of a key, user or "
           "role."),

      Number("data-bytes-max", "Disk", kBytes, 0, 1024 * kGiB, &C::data_bytes_max,
             "Quota on the size of current values, before compression; history is compacted to fit "
             "beside them. "
             "Beyond it, writes that add data are refused. 0: unlimited."),
      Number("scrub-bytes-per-second", "Disk", kBytes, 0, kGiB, &C::scrub_bytes_per_second,
             "Rate at which stored data is read and verified in the background. 0: disabled."),
      Number("scrub-interval-ms", "Disk", kMilliseconds, 0, kYear, &C::scrub_interval,
             "Minimum time between the beginnings of two scrub passes over the stored data. Each "
             "start also begins one. 0: no pause between passes."),
      Number(
          "disk-reserve-mib", "Disk", kMebibytes, 0, 1 << 20, &C::disk_reserve_bytes,
          "Minimum free space on the disk of data-dir. Below it, the node serves reads and deletes "
          "but refuses writes that add data. 0: the node runs until the disk is full, then exits."),

      Text("backup-dir", "Backups", "PATH", &CheckDataDir, &S::backup_dir,
           "Directory for scheduled backups, outside data-dir. Members may share one. Unset: no "
           "scheduled backups."),
      Number("backup-interval-ms", "Backups", kMilliseconds, 1000, kYear, &S::backup_interval,
             "Interval of scheduled backups."),
      Number("backup-keep", "Backups", "FILES", 1, 1'000'000, &S::backup_keep,
             "Number of scheduled backups to keep. Older ones are deleted after a new one is "
             "verified."),

      Text("standby-trusted-ca-file", "Standby", "PATH", &AcceptAny, &S::standby_trusted_ca_file,
           "CA bundle (PEM) that verifies the cluster which this one follows or replays to. Unset: "
           "the system's CAs."),
      Text("standby-cert-file", "Standby", "PATH", &AcceptAny, &S::standby_cert_file,
           "Client certificate (PEM) to present to that cluster."),
      Text("standby-key-file", "Standby", "PATH", &AcceptAny, &S::standby_key_file,
           "Private key (PEM) of standby-cert-file."),
      Text("standby-user-file", "Standby", "PATH", &AcceptAny, &S::standby_user_file,
           "File with one line, NAME:PASSWORD, of a user of that cluster who has the role root."),
      DialedList("standby-trusted-address", "Standby", &S::standby_trusted_addresses,
                 "Address of a member of that cluster which may get the password, although "
                 "standby-trusted-ca-file is unset; once for each member."),
      Either("standby-allow-unprotected", "Standby", kOn, kOff, &S::standby_allow_unprotected,
             "Let this member serve a copy without the TLS or client certificates that its source "
             "requires, and replay to an etcd that is less protected than this cluster."),

      OneOf("log-level", "Log", "LEVEL", {"debug", "info", "warning", "error"}, &S::log_level,
            "Minimum level to log: debug, info, warning or error."),
      OneOf("log-format", "Log", "FORMAT", {"logfmt", "json"}, &S::log_format,
            "Log format: logfmt or json. Each event is one line on standard error."),
      Number("slow-request-ms", "Log", kMilliseconds, 0, 3'600'000, &S::slow_request,
             "Duration from which a request is logged as slow, with its client and key. 0: never."),
  };
}

// Returns `amount` / `unit` if that is a whole number, or else `text`.
std::string InUnits(std::optional<std::uint64_t> amount, std::uint64_t unit,
                    const std::string& text) {
  return amount && *amount % unit == 0 ? std::to_string(*amount / unit) : text;
}

// Returns the canonical form of a value: "2s" becomes 2000 milliseconds, "1MiB" 1048576 bytes, and "true" "on".
// Lower-cases keywords, and removes blanks from addresses. Returns other text unchanged, for Setting::set to validate.
std::string NormalizeValue(const Setting& setting, const std::string& text) {
  const std::string_view form = setting.value_name;
  if (form == "MILLISECONDS") {
    const std::optional<Duration> time = ParseDuration(text, Milliseconds(1));
    return time ? InUnits(static_cast<std::uint64_t>(time->ns), 1'000'000, text) : text;
  }
  if (form == "BYTES") {
    return InUnits(ParseBytes(text), 1, text);
  }
  if (form == "MIB") {
    return InUnits(ParseBytes(text, 1 << 20), 1 << 20, text);
  }
  if (form == "on|off") {
    const std::optional<bool> on = ParseSwitch(text);
    return on ? (*on ? "on" : "off") : text;
  }
  if (form == "LEVEL") {
    const std::string level = LowerCase(text);
    return level == "warn" ? "warning" : level;
  }
  if (form == "FORMAT" || form == "new|existing" || form == "voter|learner") {
    return LowerCase(text);
  }
  if (form.find("HOST:PORT") != std::string_view::npos ||
      form.find("ADDRESS") != std::string_view::npos) {
    const std::string address = absl::StrReplaceAll(text, {{" ", ""}, {"\t", ""}});
    return LowerCase(address) == "off" ? "off" : address;
  }
  return text;
}

}  // namespace

const std::vector<Setting>& AllSettings() {
  static const std::vector<Setting> settings = MakeSettings();
  return settings;
}

const Setting* FindSetting(std::string_view name) {
  for (const Setting& setting : AllSettings()) {
    if (name == setting.name) {
      return &setting;
    }
  }
  return nullptr;
}

absl::Status ApplySetting(const Setting& setting, const std::vector<std::string>& values,
                          Settings* settings) {
  std::vector<std::string> normalized;
  for (const std::string& value : values) {
    normalized.push_back(NormalizeValue(setting, value));
  }
  LOCKSTEP_RETURN_IF_ERROR(setting.set(normalized, settings));
  settings->given[setting.name] = std::move(normalized);
  return absl::OkStatus();
}

}  // namespace lockstep::server
