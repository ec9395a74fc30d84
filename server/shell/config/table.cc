#include "server/shell/config/table.h"

#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "net/srv.h"
#include "server/shell/config/plain_value.h"
#include "server/shell/config/rows.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kHour = 3'600'000;  // in milliseconds
constexpr std::uint64_t kYear = 366 * 24 * kHour;
constexpr std::uint64_t kGiB = 1 << 30;

constexpr Word kOn{"on", true};
constexpr Word kOff{"off", false};

constexpr char kOwnPeer[] = "this node's in --peer";

absl::Status CheckClusterName(const std::string& name) {
  return name.empty() || name.size() > 128
             ? absl::InvalidArgumentError("a cluster's name has 1 to 128 bytes")
             : absl::OkStatus();
}

absl::Status CheckDataDir(const std::string& path) {
  if (path.empty()) {
    return absl::InvalidArgumentError("the path is empty");
  }
  if (std::error_code error; path.front() == '~' && !std::filesystem::exists(path, error)) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", path, "': only a shell knows what ~ stands for"));
  }
  return absl::OkStatus();
}

// What is wrong with it shows when it is used.
absl::Status TakeAny(const std::string&) { return absl::OkStatus(); }

std::vector<Setting> MakeSettings() {
  using S = Settings;
  using C = ReplicaConfig;
  using R = raft::Config;
  using L = Limits;
  return {
      Number("node-id", "Node", "ID", 1, INT64_MAX, &S::node_id,
             "Number of this node in the cluster. Required without join.")
          .OnceMember(&LapseOfNodeId),
      Text("cluster-name", "Node", "NAME", &CheckClusterName, &S::cluster_name,
           "Name of the cluster. Nodes of other clusters are not listened to, and a data folder "
           "belongs to one cluster for ever.")
          .OnceMember(&NeverLapses),
      Text("data-dir", "Node", "PATH", &CheckDataDir, &S::data_dir,
           "Folder of this node's data. Made if absent. Required.")
          .OnceMember(&NeverLapses),
      Either("initial-cluster-state", "Node", {"new", false}, {"existing", true}, &S::expects_data,
             "With 'existing' the node does not start on an empty data-dir. Set it once a node has "
             "been started: one that lost its files must not take part under its old node-id.")
          .OnceMember(&LapseOfClusterState),
      Either(
          "repair", "Node", kOn, kOff, &S::repair,
          "With 'on' a member whose files are damaged moves them aside and takes its place again "
          "under a new number, with what the other members send it. With 'off' it does not start.")
          .OnceMember(&NeverLapses),
      MemberList("peer", "Node", &S::members,
                 "A member of the cluster, this node included: where other members reach it, and "
                 "where clients do. Once for each member, the same on all of them. Once the "
                 "cluster is there, it knows its members; this is where they are looked for if "
                 "they have moved. Required without join.")
          .OnceMember(&LapseOfPeers),

      DialedList(
          "join", "Joining", &S::join,
          "Peer or client address of a member of the cluster to join; once for each member to try. "
          "Use the peer address if clients and members have different CAs. Replaces node-id and "
          "peer. After the node has joined, it only serves to find members that have moved.")
          .OnceMember(&LapseOfJoining),
      Number("bootstrap-expect", "Joining", "MACHINES", 1, raft::kMembersMax, &S::bootstrap_expect,
             "This node and others that are started with the same flags form a cluster of so many, "
             "once all of them are there: exactly one, exactly once. Takes the place of node-id, "
             "peer and join. Once the cluster is there, it means nothing any more.")
          .OnceMember(&LapseOfJoining),
      DialedList("discover", "Joining", &S::discover,
                 "Peer address of a machine that is to form the cluster, once for each, this one "
                 "included. Goes with bootstrap-expect.")
          .OnceMember(&NeverLapses),
      Either("auto-join", "Joining", kOn, kOff, &S::auto_join,
             "Whether a node with bootstrap-expect and no data joins a cluster that is already "
             "bootstrapped, instead of exiting. It replaces the member that has its peer address, "
             "if there is one.")
          .OnceMember(&NeverLapses),
      Text("discovery-srv", "Joining", "DOMAIN", &net::CheckDomain, &S::discovery_srv,
           "Domain whose SRV records replace join: _lockstep-client._tcp.DOMAIN and, with peer "
           "TLS, _lockstep-peer._tcp.DOMAIN. With bootstrap-expect, the latter replace discover.")
          .OnceMember(&NeverLapses),
      Text("dns-server", "Joining", "IP:PORT", &net::CheckDnsServer, &S::dns_server,
           "The name server to ask for discovery-srv, instead of the system's.")
          .OnceMember(&NeverLapses),
      Either("join-as", "Joining", {"voter", false}, {"learner", true}, &S::join_as_learner,
             "A voter-to-be is a learner until it has caught up. One that joins as 'learner' stays "
             "one until it is promoted by hand.")
          .OnceMember(&LapseOfJoinAs),
      Number("join-replaces", "Joining", "ID", 1, INT64_MAX, &S::join_replaces,
             "The member that leaves in the same step in which this node becomes a voter.")
          .OnceMember(&LapseOfJoinReplaces),
      Number("join-priority", "Joining", "NUMBER", 0, UINT32_MAX, &S::join_priority,
             "A leader hands leadership to a voter with a higher priority.")
          .OnceMember(&LapseOfJoinPriority),
      Dialed("advertise-peer", "Joining", &S::advertise_peer,
             "Where other members reach this node, if that is not listen-peer.")
          .OnceMember(&NeverLapses),
      Dialed("advertise-client", "Joining", &S::advertise_client,
             "Where clients reach this node, if that is not listen-client.")
          .OnceMember(&NeverLapses),

      Listen("listen-peer", "Addresses", kOwnPeer, &S::listen_peer,
             "Where to listen for other members."),
      Listen("listen-client", "Addresses", kOwnPeer, &S::listen_client,
             "Where to listen for clients (gRPC)."),
      Listen("listen-metrics", "Addresses", "off", &S::listen_metrics,
             "Where to serve Prometheus metrics over HTTP, at /metrics."),

      Text("cert-file", "Encryption", "PATH", &TakeAny, &S::cert_file,
           "Certificate that this node shows to clients, with those that lead to its issuer, as "
           "PEM. With it, clients are served by TLS alone. A renewed file is used within seconds."),
      Text("key-file", "Encryption", "PATH", &TakeAny, &S::key_file,
           "The key of cert-file, as PEM, without a passphrase."),
      Text(
          "trusted-ca-file", "Encryption", "PATH", &TakeAny, &S::trusted_ca_file,
          "Certificates of those who sign clients' certificates. With it, a client must show one."),
      Either("client-cert-auth", "Encryption", kOn, kOff, &S::client_cert_auth,
             "With 'on' clients must show a certificate also without trusted-ca-file: of an issuer "
             "whom the system trusts."),
      Either(
          "auto-tls", "Encryption", kOn, kOff, &S::auto_tls,
          "With 'on' the node makes a certificate for itself, in the place of cert-file. Clients "
          "cannot know by it who answers them, and must be told not to check it."),
      Text("peer-cert-file", "Encryption", "PATH", &TakeAny, &S::peer_cert_file,
           "Certificate that this node shows to the other members, also where it connects to them. "
           "With it, they speak TLS with each other: it is set on all of them or on none."),
      Text("peer-key-file", "Encryption", "PATH", &TakeAny, &S::peer_key_file,
           "The key of peer-cert-file."),
      Text("peer-trusted-ca-file", "Encryption", "PATH", &TakeAny, &S::peer_trusted_ca_file,
           "Certificates of those who sign the members' certificates. Goes with peer-cert-file."),
      Either(
          "peer-auto-tls", "Encryption", kOn, kOff, &S::peer_auto_tls,
          "With 'on' members speak TLS with certificates that they make for themselves, and do not "
          "check each other's. Set on all of them or on none."),
      Either("peer-skip-client-san-verification", "Encryption", kOn, kOff,
             &S::peer_skip_client_san_verification,
             "With 'off' a peer must connect from an address in its certificate's subjectAltName."),
      OneOf("tls-min-version", "Encryption", "TLS1.2|TLS1.3", {"TLS1.2", "TLS1.3"},
            &S::tls_version_min, "Minimum TLS version of incoming and outgoing connections."),
      OneOf("tls-max-version", "Encryption", "TLS1.2|TLS1.3", {"TLS1.2", "TLS1.3"},
            &S::tls_version_max, "Maximum TLS version of incoming and outgoing connections."),
      Text("cipher-suites", "Encryption", "NAME,...", &TakeAny, &S::cipher_suites,
           "Ciphers for TLS 1.2, by names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256. Without "
           "it: all that are secure."),

      Number("election-timeout-ms", "Timing", kMilliseconds, 10, kHour, &R::election_timeout,
             "A follower that hears nothing from a leader for one to two times this starts an "
             "election."),
      Number("heartbeat-ms", "Timing", kMilliseconds, 1, kHour, &R::heartbeat_interval,
             "A leader lets each member hear from it this often. At most a third of "
             "election-timeout-ms."),
      Either("fast-failover", "Timing", kOn, kOff, &R::fast_failover,
             "Whether an election starts as soon as the leader refuses connections and has missed "
             "a heartbeat. Has no effect with lease-reads."),
      Either("early-election", "Timing", kOn, kOff, &R::early_election,
             "Whether a restarted node looks for a majority at once, and not only after "
             "election-timeout-ms. Has no effect with lease-reads."),
      Number("retransmit-ms", "Timing", kMilliseconds, 1, kHour, &R::retransmit_timeout,
             "An append that is unanswered for so long counts as lost. On a link that takes time "
             "for bytes, or for the way, it has longer."),
      Number("snapshot-timeout-ms", "Timing", kMilliseconds, 1, kHour, &R::snapshot_timeout,
             "A part of a snapshot that is unanswered for so long counts as lost. On a slow link "
             "it has longer."),
      Number("disk-stall-timeout-ms", "Timing", kMilliseconds, 10, kHour, &R::disk_stall_timeout,
             "A node whose disk has stored nothing for so long, while something waits for it, does "
             "not lead. At least election-timeout-ms."),
      Number("shutdown-timeout-ms", "Timing", kMilliseconds, 0, kHour, &S::shutdown_timeout,
             "A clean shutdown gives up waiting for requests and the last checkpoint after this."),

      Either("lease-reads", "Reads", kOn, kOff, &R::lease_reads,
             "Whether this node may answer reads by lease when it leads, and lets other leaders do "
             "so. Then it votes for nobody within election-timeout-ms of its start. Without it "
             "reads by lease are served as linearizable ones. Before it is turned off or "
             "election-timeout-ms is shortened, the node must have been down for the old "
             "election-timeout-ms."),
      Number("clock-drift-ppm", "Reads", "MILLIONTHS", 0, 500'000, &R::clock_drift_ppm,
             "No node's clock gains or loses more than this. Reads by lease and reads of bounded "
             "staleness rest on it."),

      Number("append-entries-max", "Replication", "ENTRIES", 1, 1'000'000, &R::append_entries_max,
             "Entries in one append to a member, at most."),
      Number("append-bytes-max", "Replication", kBytes, 1, kGiB, &R::append_bytes_max,
             "Bytes in one append to a member, at most; one entry is always allowed."),
      Number("appends-in-flight-max", "Replication", "APPENDS", 1, 100'000,
             &R::appends_in_flight_max, "Appends that may be unanswered by one member."),
      Number("uncommitted-bytes-max", "Replication", kBytes, 1, 64 * kGiB,
             &R::uncommitted_bytes_max,
             "Maximum size of uncommitted entries. Each member may fill an equal part; further "
             "writes wait."),
      Number("entries-retained", "Replication", "ENTRIES", 0, 1'000'000'000, &R::entries_retained,
             "Applied entries that stay in the log after a checkpoint, so that members that lag a "
             "little need no snapshot."),
      Number("entries-retained-bytes", "Replication", kBytes, 0, 64 * kGiB,
             &R::entries_retained_bytes,
             "Of these entries, those stay that have no more bytes than this together. They are in "
             "memory and in log.db."),

      Number("snapshot-part-bytes", "Snapshots", kBytes, 1, 64 << 20, &R::snapshot_part_bytes,
             "A member that needs a snapshot gets it in parts of about this size; one key is "
             "always allowed."),
      Number("snapshot-bytes-per-second", "Snapshots", kBytes, 1000, 64 * kGiB,
             &R::snapshot_bytes_per_second,
             "A leader sends no more of snapshots than this, to all members together."),
      Number("snapshot-kept-ms", "Snapshots", kMilliseconds, 1, kHour, &R::snapshot_kept,
             "A member that was away for less than this goes on with its snapshot where it was. At "
             "least snapshot-timeout-ms."),
      Number("snapshot-log-bytes-max", "Snapshots", kBytes, 0, 64 * kGiB,
             &R::snapshot_log_bytes_max,
             "While a member gets a snapshot, the leader keeps the log that follows it. If its log "
             "grows beyond this, the member gets a newer one."),

      Number("memory-bytes-max", "Memory", kBytes, 0, 1024 * kGiB * 64, &S::memory_bytes_max,
             "Ceiling of the node's memory. The index, the cache, the log, requests and responses "
             "each get a share, unless their own setting is given. 0: the limit of the cgroup, or "
             "the machine's memory. At least 64 MiB."),
      Number("cache-bytes", "Memory", kBytes, 0, 1024 * kGiB, &C::cache_bytes,
             "Values that stay in memory once they are on disk. Others are loaded when needed."),

      Number("key-bytes-max", "Limits", kBytes, 1, kGiB, &L::key_bytes_max,
             "Size of a key, at most."),
      Number("value-bytes-max", "Limits", kBytes, 0, kRequestBytesMaxMax, &L::value_bytes_max,
             "Size of a value, at most."),
      Number("transaction-operations-max", "Limits", "OPERATIONS", 1, kv::kCommandOperationsMax,
             &L::transaction_operations_max,
             "Conditions, operations and alternative operations of a transaction, each at most."),
      Number("request-bytes-max", "Limits", kBytes, 1, kRequestBytesMaxMax, &L::request_bytes_max,
             "Size of a request, at most."),
      Number("pending-requests-max", "Limits", "REQUESTS", 1, 10'000'000, &L::pending_requests_max,
             "Maximum number of requests in flight in the replica; further ones wait."),
      Number("queued-requests-max", "Limits", "REQUESTS", 1, 10'000'000, &S::queued_requests_max,
             "Maximum number of requests that wait for the replica. Beyond it, flow control holds "
             "gRPC clients back, and JSON requests are refused."),
      Number("queued-peer-bytes-max", "Limits", kBytes, 1 << 20, 64 * kGiB,
             &S::queued_peer_bytes_max,
             "Messages of other members waiting to be looked at; beyond it they are dropped, to be "
             "sent again."),
      Number("answers-bytes-max", "Limits", kBytes, 1 << 20, 64 * kGiB, &S::answers_bytes_max,
             "Responses that clients have not received yet. Large reads wait for one half of it, "
             "other requests for the rest. One response is always allowed."),
      Number("open-files-max", "Limits", "FILES", 256, 1 << 20, &S::open_files_max,
             "Files and connections that may be open, as far as the system's hard limit allows. "
             "Each client takes one; the last of them are kept for members, monitors and data."),

      Number("checkpoint-entries", "Checkpoints", "ENTRIES", 1, 1'000'000'000,
             &C::checkpoint_entries, "A checkpoint is written after so many entries, or"),
      Number("checkpoint-bytes", "Checkpoints", kBytes, 1, 64 * kGiB, &C::checkpoint_bytes,
             "after so many bytes of them."),
      Number("history-age-ms", "History", kMilliseconds, 0, kYear, &C::history_age,
             "What keys were is kept for so long, for reads of old revisions and for watches, or "
             "until "
             "a client compacts it. 0: without a bound. The leader's setting counts."),
      Number("history-bytes-max", "History", kBytes, 0, 1024 * kGiB, &C::history_bytes,
             "History beyond this size is compacted early. 0: only the disk, the quota and "
             "memory-bytes-max bound it."),
      Number("watch-progress-ms", "History", kMilliseconds, 100, kYear, &C::watch_progress_interval,
             "Watches that ask for it are told after so long without a change how far the data has "
             "come."),

      Text("auth-token", "Authentication", "KIND", &TakeAny, &S::auth_token,
           "What a login gets: simple, or "
           "jwt,sign-method=RS256,priv-key=FILE[,pub-key=FILE][,ttl=5m]. "
           "The same on all members."),
      Number("auth-token-ttl-ms", "Authentication", kMilliseconds, 1000, 365 * 24 * 3'600'000ULL,
             &S::auth_token_ttl, "How long a simple token stays valid after its last use."),
      Number("bcrypt-cost", "Authentication", "NUMBER", 4, 31, &S::bcrypt_cost,
             "Of new password hashes. Each step doubles the time of a login."),
      Text("audit-log", "Authentication", "PATH", &TakeAny, &S::audit_log,
           "Appends a line of JSON to this file for each change of a key, user or role, with who "
           "made it."),

      Number("data-bytes-max", "Disk", kBytes, 0, 1024 * kGiB, &C::data_bytes_max,
             "Quota on the size of current values, before compression; history is compacted to fit "
             "beside them. "
             "Beyond it, writes that add data are refused. 0: unlimited."),
      Number("scrub-bytes-per-second", "Disk", kBytes, 0, kGiB, &C::scrub_bytes_per_second,
             "How fast stored data is read and verified in the background. 0: never."),
      Number("disk-reserve-mib", "Disk", kMebibytes, 0, 1 << 20, &C::disk_reserve_bytes,
             "With less room than this on the disk of data-dir, the node serves reads and deletes "
             "and refuses what adds data. 0: it goes on until the disk is full, and stops."),

      Text("backup-dir", "Backups", "PATH", &CheckDataDir, &S::backup_dir,
           "Directory for scheduled backups, outside data-dir. Members may share one. Unset: no "
           "scheduled backups."),
      Number("backup-interval-ms", "Backups", kMilliseconds, 1000, kYear, &S::backup_interval,
             "Interval of scheduled backups."),
      Number("backup-keep", "Backups", "FILES", 1, 1'000'000, &S::backup_keep,
             "Number of scheduled backups to keep. Older ones are deleted after a new one is "
             "verified."),

      OneOf("log-level", "Log", "LEVEL", {"debug", "info", "warning", "error"}, &S::log_level,
            "debug, info, warning or error: the least that is logged."),
      OneOf("log-format", "Log", "FORMAT", {"logfmt", "json"}, &S::log_format,
            "logfmt or json. One line per event, to standard error."),
  };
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

absl::Status Give(const Setting& setting, const std::vector<std::string>& values,
                  Settings* settings) {
  std::vector<std::string> plain;
  for (const std::string& value : values) {
    plain.push_back(PlainValue(setting, value));
  }
  const absl::Status status = setting.set(plain, settings);
  if (status.ok()) {
    settings->given[setting.name] = std::move(plain);
  }
  return status;
}

}  // namespace lockstep::server
