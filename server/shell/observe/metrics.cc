#include "server/shell/observe/metrics.h"

#include <prometheus/counter.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>
#include <prometheus/text_serializer.h>

#include <array>
#include <atomic>
#include <limits>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "net/shell/mutex.h"
#include "server/node/base/text.h"
#include "server/node/base/version.h"
#include "server/shell/observe/etcd_metrics.h"
#include "server/shell/observe/etcd_series.h"
#include "server/shell/observe/scrape.h"
#include "server/shell/os/process_stats.h"

namespace lockstep::server {
namespace {

using prometheus::Counter;
using prometheus::Family;
using prometheus::Histogram;
using prometheus::MetricFamily;
using Labels = Scrape::Labels;

// In the order of ReadPath.
constexpr std::array<const char*, 4> kReadPaths = {"quorum", "forwarded", "lease", "local"};

// Codes of gRPC by number.
constexpr std::array<const char*, 17> kCodes = {
    "OK",        "CANCELLED",      "UNKNOWN",           "INVALID_ARGUMENT",   "DEADLINE_EXCEEDED",
    "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION",
    "ABORTED",   "OUT_OF_RANGE",   "UNIMPLEMENTED",     "INTERNAL",           "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED"};

double ToSeconds(Duration duration) { return static_cast<double>(duration.ns) / 1e9; }
std::string Text(NodeId node) { return std::to_string(node.value); }

// From a fast disk's sync to a stall: 50 us doubling to 13 s.
Histogram::BucketBoundaries TimeBuckets() {
  Histogram::BucketBoundaries bounds;
  for (double bound = 50e-6; bound < 20; bound *= 2) {
    bounds.push_back(bound);
  }
  return bounds;
}

Family<Counter>& CounterFamily(prometheus::Registry& registry, const char* name, const char* help) {
  return prometheus::BuildCounter().Name(name).Help(help).Register(registry);
}

Counter& OneCounter(prometheus::Registry& registry, const char* name, const char* help) {
  return CounterFamily(registry, name, help).Add({});
}

Family<Histogram>& HistogramFamily(prometheus::Registry& registry, const char* name,
                                   const char* help) {
  return prometheus::BuildHistogram().Name(name).Help(help).Register(registry);
}

Histogram& OneHistogram(prometheus::Registry& registry, const char* name, const char* help) {
  return HistogramFamily(registry, name, help).Add({}, TimeBuckets());
}

}  // namespace

class Metrics::Impl {
 public:
  Impl() {
    for (const char* method : Method::kLabels) {
      request_times.push_back(&request_time_family.Add({{"method", method}}, TimeBuckets()));
      requests.emplace_back();
      for (const char* code : kCodes) {
        requests.back().push_back(&request_family.Add({{"method", method}, {"code", code}}));
      }
    }
    for (const char* path : kReadPaths) {
      reads.push_back(&read_family.Add({{"path", path}}));
    }
  }

  // The families give the same series for the same labels again.
  Histogram& ReplicationTime(NodeId peer) {
    return replication_time_family.Add({{"peer", Text(peer)}}, TimeBuckets());
  }
  Counter& SnapshotsSent(NodeId peer) { return snapshot_family.Add({{"peer", Text(peer)}}); }

  double Requests(Method method, absl::StatusCode code) const {
    return requests[method.index()][static_cast<std::size_t>(code)]->Value();
  }
  EtcdMetrics::Counted ForEtcd() const {
    EtcdMetrics::Counted counted{
        .leader_changes = leader_changes.Value(),
        .failed_proposals = 0,
        .ranges = Requests("Get", absl::StatusCode::kOk) + Requests("Range", absl::StatusCode::kOk),
        .promotions = Requests("Promote", absl::StatusCode::kOk),
        .refused_promotions = Requests("Promote", absl::StatusCode::kFailedPrecondition)};
    for (const Method method :
         {"Put", "Delete", "PutIfAbsent", "CompareAndSet", "Txn", "OpenSession", "CloseSession",
          "DeleteRange", "Compact", "LeaseGrant", "LeaseRevoke"}) {
      for (const absl::StatusCode code :
           {absl::StatusCode::kUnknown, absl::StatusCode::kDeadlineExceeded,
            absl::StatusCode::kAborted, absl::StatusCode::kUnavailable}) {
        counted.failed_proposals += Requests(method, code);
      }
    }
    return counted;
  }

  const std::shared_ptr<prometheus::Registry> registry = std::make_shared<prometheus::Registry>();
  EtcdMetrics etcd{registry.get()};

  Family<Counter>& request_family =
      CounterFamily(*registry, "lockstep_requests_total", "Completed requests.");
  Family<Counter>& read_family = CounterFamily(*registry, "lockstep_reads_total",
                                               "Completed reads, by how they were validated.");
  Family<Histogram>& request_time_family =
      HistogramFamily(*registry, "lockstep_request_duration_seconds",
                      "Time from a request's arrival to its response.");
  Family<Histogram>& replication_time_family =
      HistogramFamily(*registry, "lockstep_replication_duration_seconds",
                      "Round-trip time of AppendEntries from the leader to a follower, sampled.");
  Family<Counter>& snapshot_family =
      CounterFamily(*registry, "lockstep_snapshots_sent_total", "Snapshots sent to a member.");
  std::vector<std::vector<Counter*>> requests;  // by method and code
  std::vector<Histogram*> request_times;        // by method
  std::vector<Counter*> reads;                  // by path
  std::atomic<std::uint64_t> sampled_commit = 0;
  net::Mutex sampled_mutex;
  std::map<NodeId, Index> sampled_matches ABSL_GUARDED_BY(sampled_mutex);

  Histogram& commit_time =
      OneHistogram(*registry, "lockstep_commit_duration_seconds",
                   "Time from appending an entry to committing it on the leader, sampled.");
  Histogram& log_sync_time =
      OneHistogram(*registry, "lockstep_log_sync_duration_seconds",
                   "Duration of one write to the Raft log, including its fsync.");
  Counter& log_writes = OneCounter(*registry, "lockstep_log_writes_total",
                                   "Writes made durable in the Raft log; divided by the number of "
                                   "syncs, the group commit size.");
  Counter& log_entries =
      OneCounter(*registry, "lockstep_log_entries_written_total", "Entries written to the log.");
  Histogram& checkpoint_time =
      OneHistogram(*registry, "lockstep_checkpoint_duration_seconds",
                   "Time to add the changes since the last checkpoint to state.db.");
  Histogram& installation_time =
      OneHistogram(*registry, "lockstep_snapshot_installation_duration_seconds",
                   "Time to verify and install a received snapshot.");
  Histogram& part_read_time =
      OneHistogram(*registry, "lockstep_snapshot_part_read_duration_seconds",
                   "Time to read a snapshot chunk from state.db for a follower.");
  Counter& part_read_bytes = OneCounter(*registry, "lockstep_snapshot_read_bytes_total",
                                        "Bytes of snapshots read from state.db.");
  Histogram& part_stored_time =
      OneHistogram(*registry, "lockstep_snapshot_part_stored_duration_seconds",
                   "Time to store a received snapshot chunk in state.db.");
  Counter& part_stored_bytes = OneCounter(*registry, "lockstep_snapshot_stored_bytes_total",
                                          "Bytes of received snapshots stored in state.db.");
  Counter& pre_elections =
      OneCounter(*registry, "lockstep_pre_elections_total", "Pre-votes this node started.");
  Counter& elections =
      OneCounter(*registry, "lockstep_elections_total", "Elections this node started.");
  Counter& elections_won =
      OneCounter(*registry, "lockstep_elections_won_total", "Elections this node won.");
  Counter& leader_changes =
      OneCounter(*registry, "lockstep_leader_changes_total",
                 "Leader changes seen by this node, including its own elections.");
  Counter& step_downs = OneCounter(*registry, "lockstep_step_downs_total",
                                   "Times this node stopped being the leader.");
  Counter& truncations =
      OneCounter(*registry, "lockstep_log_truncations_total",
                 "Times a new leader's entries replaced entries in this node's log.");
  Counter& compactions = OneCounter(*registry, "lockstep_log_compactions_total",
                                    "Compactions of the Raft log after a checkpoint.");
  Counter& early_compactions =
      OneCounter(*registry, "lockstep_early_compactions_total",
                 "Compactions that this node proposed because the history was too large.");
  Counter& snapshots_installed =
      OneCounter(*registry, "lockstep_snapshots_installed_total", "Snapshots installed here.");
  Counter& snapshots_rejected = OneCounter(*registry, "lockstep_snapshots_rejected_total",
                                           "Received snapshot chunks that were rejected.");
  Counter& snapshots_resumed =
      OneCounter(*registry, "lockstep_snapshots_resumed_total",
                 "Interrupted snapshot transfers to a follower that were resumed.");
  Counter& snapshots_replaced =
      OneCounter(*registry, "lockstep_snapshots_replaced_total",
                 "Snapshot transfers to a follower that restarted with a newer snapshot.");
};

Metrics::Metrics() : impl_(std::make_unique<Impl>()) {}
Metrics::~Metrics() = default;

void Metrics::AddPeers(const std::vector<NodeId>& peers) {
  for (const NodeId peer : peers) {
    impl_->ReplicationTime(peer);
    impl_->etcd.RoundTripTime(peer);
    impl_->etcd.snapshots().AddPeer(peer);
    impl_->SnapshotsSent(peer);
  }
}

void Metrics::CountRequest(Method method, absl::StatusCode code, Duration took) {
  const std::size_t m = method.index();
  const std::size_t c = static_cast<std::size_t>(code);
  impl_->requests[m][c < kCodes.size() ? c : 2]->Increment();
  impl_->request_times[m]->Observe(ToSeconds(took));
  impl_->etcd.CountRequest(method, code == absl::StatusCode::kOk, ToSeconds(took));
}

void Metrics::CountRead(ReadPath path) {
  impl_->reads[static_cast<std::size_t>(path) - 1]->Increment();
}

void Metrics::AddMethods(const rpc::Methods& methods) { impl_->etcd.AddMethods(methods); }
void Metrics::CountPhases(const RequestRecord& request) { impl_->etcd.CountPhases(request); }
void Metrics::CountCheck(const std::string& type, const std::string& name, bool has_passed) {
  impl_->etcd.CountCheck(type, name, has_passed);
}
void Metrics::CountHealth(bool is_healthy) { impl_->etcd.CountHealth(is_healthy); }
void Metrics::AddWatches(std::int64_t number) { impl_->etcd.AddWatches(number); }
void Metrics::AddWatchStreams(std::int64_t number) { impl_->etcd.AddWatchStreams(number); }

void Metrics::CountLogSync(Duration took, std::size_t writes, std::size_t entries) {
  impl_->log_sync_time.Observe(ToSeconds(took));
  impl_->etcd.CountLogSync(ToSeconds(took));
  impl_->log_writes.Increment(ToDouble(writes));
  impl_->log_entries.Increment(ToDouble(entries));
}

void Metrics::CountCheckpoint(Duration took) {
  impl_->checkpoint_time.Observe(ToSeconds(took));
  impl_->etcd.CountCheckpoint(ToSeconds(took));
}

void Metrics::CountInstallation(Duration took) {
  impl_->installation_time.Observe(ToSeconds(took));
  impl_->etcd.snapshots().CountInstallation(took);
}

void Metrics::CountChunkRead(Duration took, std::size_t bytes) {
  impl_->part_read_time.Observe(ToSeconds(took));
  impl_->etcd.snapshots().CountChunkRead(took);
  impl_->part_read_bytes.Increment(ToDouble(bytes));
}

void Metrics::CountChunkStored(Duration took, std::size_t bytes) {
  impl_->part_stored_time.Observe(ToSeconds(took));
  impl_->etcd.snapshots().CountChunkStored(took);
  impl_->part_stored_bytes.Increment(ToDouble(bytes));
}

void Metrics::Count(const Event& event) {
  impl_->etcd.snapshots().Count(event);
  switch (event.kind) {
    case Event::Kind::kBecameFollower:
      break;
    case Event::Kind::kBecamePreCandidate:
      impl_->pre_elections.Increment();
      break;
    case Event::Kind::kBecameCandidate:
      impl_->elections.Increment();
      break;
    case Event::Kind::kBecameLeader:
      impl_->elections_won.Increment();
      impl_->leader_changes.Increment();
      break;
    case Event::Kind::kSteppedDown:
      impl_->step_downs.Increment();
      break;
    case Event::Kind::kLeaderChanged:
      impl_->leader_changes.Increment();
      break;
    case Event::Kind::kTruncatedLog:
      impl_->truncations.Increment();
      break;
    case Event::Kind::kCompactedLog:
      impl_->compactions.Increment();
      break;
    case Event::Kind::kSnapshotResumed:
      impl_->snapshots_resumed.Increment();
      break;
    case Event::Kind::kSnapshotReplaced:
      impl_->snapshots_replaced.Increment();
      break;
    case Event::Kind::kSnapshotSent:
      impl_->SnapshotsSent(event.peer).Increment();
      break;
    case Event::Kind::kSnapshotInstalled:
      impl_->snapshots_installed.Increment();
      break;
    case Event::Kind::kSnapshotRejected:
      impl_->snapshots_rejected.Increment();
      break;
    case Event::Kind::kHistoryDropped:
      impl_->early_compactions.Increment();
      break;
    case Event::Kind::kCheckpointStored:
    case Event::Kind::kCheckpointStalled:
    case Event::Kind::kSessionsEvicted:
    case Event::Kind::kMembershipChanged:
    case Event::Kind::kTransferBegan:
    case Event::Kind::kTransferEnded:
    case Event::Kind::kExpelled:
    case Event::Kind::kOtherCluster:
    case Event::Kind::kPeerTooOld:
    case Event::Kind::kShortOfSpace:
    case Event::Kind::kHasSpace:
      break;
  }
}

void Metrics::Sample(const Status& status) {
  // An idle leader's last commit counts once.
  const bool committed =
      impl_->sampled_commit.exchange(status.commit_index.value) != status.commit_index.value;
  if (status.role != Role::kLeader) {
    return;
  }
  if (status.commit_time && committed) {
    impl_->commit_time.Observe(ToSeconds(*status.commit_time));
  }
  // So does its last round trip, or one slow append would keep the percentiles high.
  const net::MutexLock lock(impl_->sampled_mutex);
  for (const PeerStatus& peer : status.peers) {
    if (peer.replication_time &&
        std::exchange(impl_->sampled_matches[peer.id], peer.match_index) != peer.match_index) {
      const double seconds = ToSeconds(*peer.replication_time);
      impl_->ReplicationTime(peer.id).Observe(seconds);
      impl_->etcd.RoundTripTime(peer.id).Observe(seconds);
    }
  }
}

namespace {

void AddStatus(const Status& status, Scrape& scrape) {
  const bool leads = status.role == Role::kLeader;
  scrape.Gauge("lockstep_term", "The current term.", status.term.value);
  scrape.Gauge("lockstep_is_leader", "1 if this node is the leader.", leads);
  scrape.Gauge("lockstep_leader_id", "Node ID of the leader, 0 if unknown.", status.leader.value);
  scrape.Gauge("lockstep_log_first_index", "Index of the first entry in the Raft log.",
               status.first_index.value);
  scrape.Gauge("lockstep_log_last_index", "Index of the last entry in the Raft log.",
               status.last_index.value);
  scrape.Gauge("lockstep_log_durable_index",
               "Index of the last entry that is durable on this node.", status.durable_index.value);
  scrape.Gauge("lockstep_commit_index", "Index of the last entry known to be committed.",
               status.commit_index.value);
  scrape.Gauge("lockstep_applied_index", "Index of the last applied entry.",
               status.summary.applied_index.value);
  scrape.Gauge("lockstep_checkpoint_index", "Index of the last entry included in a checkpoint.",
               status.checkpoint_index.value);
  scrape.Gauge("lockstep_apply_lag_entries", "Entries committed and not yet applied here.",
               status.commit_index.value - status.summary.applied_index.value);
  scrape.Gauge("lockstep_revision", "Current revision of the key-value store.",
               status.summary.revision.value);
  scrape.Gauge("lockstep_keys", "Keys in the store.", status.keys);
  scrape.Gauge("lockstep_sessions", "Open client sessions.", status.sessions);
  scrape.Gauge("lockstep_index_bytes",
               "Memory of the index of keys, versions and leases, with the watches and saved "
               "responses that share its limit.",
               status.index_bytes);
  scrape.Gauge("lockstep_cache_bytes", "Memory of cached values.", status.cache_bytes);
  scrape.Count("lockstep_values_loaded_total",
               "Values read from disk because they were not cached.", status.loaded_values);
  scrape.Gauge("lockstep_pending_requests", "Requests in flight in the replica.",
               status.pending_requests);
  scrape.Gauge("lockstep_log_memory_bytes", "Size of the log's entries in memory.",
               status.log_bytes);
  scrape.Gauge(
      "lockstep_log_spilled_bytes",
      "Size of the entries that this leader keeps on disk only for followers that are behind.",
      status.spilled_bytes);
  if (status.disk) {
    scrape.Gauge("lockstep_disk_free_bytes", "Free disk space available to the databases.",
                 status.disk->free_bytes);
    scrape.Gauge("lockstep_state_free_bytes",
                 "Free space inside state.db, reused before the file grows.",
                 status.disk->state_free_bytes);
  }
  scrape.Gauge("lockstep_no_space",
               "1 if this node refuses writes for lack of space, as with etcd's NOSPACE alarm.",
               status.short_of_space);
}

void AddPeers(const Status& status, Scrape& scrape) {
  for (const PeerStatus& peer : status.peers) {
    scrape.Gauge("lockstep_peer_match_index",
                 "On the leader: index of the last entry known to be durable on a follower.",
                 peer.match_index.value, {{"peer", Text(peer.id)}});
    scrape.Gauge("lockstep_peer_lag_entries", "On the leader: log entries that a follower lacks.",
                 status.last_index.value - peer.match_index.value, {{"peer", Text(peer.id)}});
    scrape.Gauge("lockstep_peer_in_flight",
                 "On the leader: unacknowledged AppendEntries requests to a follower.",
                 peer.in_flight, {{"peer", Text(peer.id)}});
    if (peer.since_contact) {
      scrape.Gauge("lockstep_peer_since_contact_seconds",
                   "On the leader: time since a follower's last response.",
                   ToSeconds(*peer.since_contact), {{"peer", Text(peer.id)}});
    }
  }
}

void AddLinks(const NodeSample& sample, Scrape& scrape) {
  for (const PeerLinkStats& link : sample.links) {
    const Labels peer = {{"peer", Text(link.peer)}};
    scrape.Gauge("lockstep_peer_connected", "1 if the stream to a member is open.", link.connected,
                 peer);
    scrape.Gauge("lockstep_peer_queued_messages", "Messages waiting to be sent to a member.",
                 link.queued_messages, peer);
    scrape.Gauge("lockstep_peer_queued_bytes", "Bytes waiting to be sent to a member.",
                 link.queued_bytes, peer);
    scrape.Count("lockstep_peer_sent_messages_total", "Messages sent to a member.",
                 link.sent_messages, peer);
    scrape.Count("lockstep_peer_dropped_messages_total",
                 "Messages to a member dropped before sending.", link.dropped_messages, peer);
    scrape.Count("lockstep_peer_streams_opened_total", "Streams opened to a member.",
                 link.streams_opened, peer);
  }
  scrape.Gauge("lockstep_incoming_streams", "Open streams from other members.",
               sample.incoming.streams);
  scrape.Count("lockstep_received_messages_total", "Messages from peers delivered to the replica.",
               sample.incoming.delivered);
  constexpr char kRejectedName[] = "lockstep_rejected_messages_total";
  constexpr char kRejectedHelp[] = "Messages from peers that were rejected.";
  scrape.Count(kRejectedName, kRejectedHelp, sample.incoming.foreign, {{"reason", "foreign"}});
  scrape.Count(kRejectedName, kRejectedHelp, sample.incoming.malformed, {{"reason", "mangled"}});
  scrape.Count(kRejectedName, kRejectedHelp, sample.queues.peer_dropped,
               {{"reason", "queue-full"}});
}

void AddQueues(const NodeSample& sample, Scrape& scrape) {
  const QueueLengths& queues = sample.queues;
  const std::pair<const char*, std::size_t> kLengths[] = {{"inbox", queues.inbox},
                                                          {"log", queues.log_writes},
                                                          {"replies", sample.waiting_responses},
                                                          {"requests", queues.requests},
                                                          {"state", queues.state_jobs}};
  for (const auto& [queue, length] : kLengths) {
    scrape.Gauge("lockstep_queue_length", "Items waiting in a queue of this node.", length,
                 {{"queue", queue}});
  }
  scrape.Gauge("lockstep_queued_peer_bytes", "Bytes of messages from peers waiting in the inbox.",
               queues.peer_bytes);
  scrape.Count("lockstep_refused_requests_total",
               "Requests refused because a queue was full, or expired while queued.",
               queues.refused + queues.responses_refused);
  for (std::size_t i = 0; i < queues.waited.size(); ++i) {
    scrape.Count("lockstep_request_wait_seconds_total",
                 "Time that requests have waited for admission or for memory.",
                 ToSeconds(queues.waited[i]), {{"reason", kWaitReasonNames[i]}});
  }
}

void AddMemory(const MemoryLedger& ledger, Scrape& scrape) {
  using enum MemoryAccount;
  constexpr std::pair<const char*, MemoryAccount> kAccounts[] = {
      {"data", kData},
      {"raft", kRaft},
      {"connections", kConnections},
      {"requests", kRequests},
      {"small-responses", kSmallResponses},
      {"large-values", kLargeValues},
      {"events", kEvents},
      {"lists", kLargeResponses}};
  scrape.Gauge("lockstep_memory_limit_bytes", "The memory limit, memory-bytes-max.",
               ledger.bytes_max());
  scrape.Gauge("lockstep_memory_shortfall_bytes",
               "Heap memory beyond what is reserved. The member admits that much less.",
               ledger.shortfall());
  for (const auto& [name, account] : kAccounts) {
    scrape.Gauge("lockstep_memory_reserved_bytes", "Memory reserved within the limit, by its use.",
                 ledger.used(account), {{"account", name}});
  }
}

void AddProcess(const NodeSample& sample, Scrape& scrape) {
  scrape.Gauge("lockstep_database_size_bytes",
               "Size of a database's files, write-ahead log included.", sample.log_db_bytes,
               {{"database", "log"}});
  scrape.Gauge("lockstep_database_size_bytes",
               "Size of a database's files, write-ahead log included.", sample.state_db_bytes,
               {{"database", "state"}});
  scrape.Count("lockstep_refused_connections_total",
               "Connections refused for lack of file descriptors or memory.",
               sample.refused_connections);
  scrape.Count("lockstep_log_lines_dropped_total",
               "Log lines dropped because the log output was blocked.", sample.dropped_log_lines);
  // Formatted, so that the compiler does not inline the text: a test changes it in a copy of the program.
  scrape.Gauge("lockstep_build_info", "Always 1; the label is the Lockstep version.", 1,
               {{"version", absl::StrFormat("%s", kVersion)}});
  const ProcessStats process = ReadProcessStats();
  scrape.Count("process_cpu_seconds_total", "User and system CPU time.", process.cpu_seconds);
  scrape.Gauge("process_resident_memory_bytes", "Resident memory.", process.resident_bytes);
  scrape.Gauge("process_virtual_memory_bytes", "Virtual memory.", process.virtual_bytes);
  scrape.Gauge("process_start_time_seconds",
               "Start time of the process, in seconds since the Unix epoch.",
               process.start_time_seconds);
  scrape.Gauge("process_threads", "Threads of the process.", process.threads);
  scrape.Gauge("process_open_fds", "Open file descriptors.", process.open_files);
  scrape.Gauge("process_max_fds", "Maximum number of open file descriptors.",
               process.open_files_max);
  scrape.Gauge("os_fd_used", "Same as process_open_fds.", process.open_files);
  scrape.Gauge("os_fd_limit", "Same as process_max_fds.", process.open_files_max);
}

void AddBackups(const BackupStatus& backups, Scrape& scrape) {
  scrape.Gauge("lockstep_backup_age_seconds",
               "Age of the newest verified backup in backup-dir; +Inf if there is none.",
               backups.newest ? ToSeconds(backups.age) : std::numeric_limits<double>::infinity());
  scrape.Gauge("lockstep_backup_interval_seconds", "Interval of scheduled backups.",
               ToSeconds(backups.interval));
  scrape.Gauge("lockstep_backup_size_bytes", "Size of the newest verified backup.",
               backups.newest ? backups.newest->bytes : 0);
  scrape.Gauge("lockstep_backup_failing", "1 if the last scheduled backup failed.",
               backups.error.empty() ? 0 : 1);
  scrape.Count("lockstep_backup_failures_total", "Scheduled backups that failed.",
               backups.failures);
}

void AddUserLimits(const kv::UserUsage& usage, Scrape& scrape) {
  const std::string user = Quoted(usage.user);
  for (const auto& [limit, max, used] : usage.limits) {
    const Scrape::Labels labels = {{"user", user}, {"limit", Name(limit)}};
    scrape.Gauge("lockstep_user_limit", "A limit of a user.", max, labels);
    if (limit != kv::Limit::kWeight) {
      scrape.Gauge("lockstep_user_used",
                   "What a user uses of a limit. Watches and requests are those of this member.",
                   used, labels);
    }
    if (limit == kv::Limit::kBytes) {
      scrape.Gauge("lockstep_user_history_bytes",
                   "The uncompacted history of the keys of a user with a limit of bytes.",
                   usage.history_bytes, {{"user", user}});
    }
  }
}

std::vector<MetricFamily> Families(const NodeSample& sample, const EtcdMetrics& etcd,
                                   const EtcdMetrics::Counted& counted) {
  Scrape scrape;
  if (sample.status) {
    AddStatus(*sample.status, scrape);
    AddPeers(*sample.status, scrape);
    AddHealthMetrics(sample.described, scrape);
    scrape.Gauge("lockstep_other_cluster",
                 "1 if this node's data belongs to another cluster than most of its configured "
                 "peers; see lockstepctl status.",
                 sample.described.other_cluster());
    scrape.Gauge("lockstep_strangers",
                 "Nodes of other clusters that have used a member's ID within the last minute.",
                 sample.status->strangers.size());
  }
  for (const kv::UserUsage& usage : sample.limited_users) {
    AddUserLimits(usage, scrape);
  }
  if (sample.backups) {
    AddBackups(*sample.backups, scrape);
  }
  if (sample.memory != nullptr) {
    AddMemory(*sample.memory, scrape);
  }
  AddLinks(sample, scrape);
  AddQueues(sample, scrape);
  AddProcess(sample, scrape);
  etcd.Describe(sample, counted, scrape);
  return scrape.Take();
}

}  // namespace

Metrics::Buckets Metrics::RequestDurations() const {
  Buckets buckets;
  for (const Method method : Method::kLabels) {
    if (method != "Status" && method != "Members") {
      const prometheus::ClientMetric times = impl_->request_times[method.index()]->Collect();
      for (const auto& bucket : times.histogram.bucket) {
        buckets[bucket.upper_bound] += ToDouble(bucket.cumulative_count);
      }
    }
  }
  return buckets;
}

std::string Metrics::Describe(const NodeSample& sample) {
  std::vector<MetricFamily> families = impl_->registry->Collect();
  for (MetricFamily& family : Families(sample, impl_->etcd, impl_->ForEtcd())) {
    families.push_back(std::move(family));
  }
  families.push_back(EtcdMetrics::HandlingTimes(impl_->request_times));
  if (sample.status) {
    families.push_back(EtcdMetrics::ApplyDurations(sample.status->counts));
    UsePublicIds(sample.status->membership.membership, &families);
  }
  return prometheus::TextSerializer().Serialize(families);
}

}  // namespace lockstep::server
