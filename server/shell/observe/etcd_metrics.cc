#include "server/shell/observe/etcd_metrics.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <array>
#include <limits>
#include <string_view>
#include <utility>

#include "server/node/base/version.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/observe/metrics.h"

namespace lockstep::server {
namespace {

using prometheus::Family;
using prometheus::Histogram;

// Codes of gRPC by number, as gRPC for Go spells them. Under its real code, Unavailable, a redirect would fire
// etcd's alert on failed requests.
constexpr std::array<const char*, rpc::CallCounts::kCodes> kGoCodeNames = {
    "OK",       "Canceled",        "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",   "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",      "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated", "Redirected"};

// The methods whose calls have a histogram of their own.
struct TimedMethod {
  std::string_view path;
  const char* name;
  const char* help;
  double first_bound;
  int bounds;
};
constexpr TimedMethod kTimedMethods[] = {
    {methods::kDefragment.path, "etcd_disk_backend_defrag_duration_seconds",
     "Duration of Defragment calls, which block no other request.", 0.1, 13},
    {methods::kSnapshot.path, "etcd_disk_backend_snapshot_duration_seconds",
     "Duration of Snapshot calls.", 0.01, 17},
    {methods::kHash.path, "etcd_mvcc_hash_duration_seconds", "Duration of Hash calls.", 0.01, 15},
    {methods::kHashKV.path, "etcd_mvcc_hash_rev_duration_seconds", "Duration of HashKV calls.",
     0.01, 15},
};

// Returns an object that observes its own lifetime.
std::shared_ptr<void> StartCallTimer(Histogram* times) {
  return {times, [began = Driver::Now()](Histogram* ended) {
            ended->Observe(InSeconds(Driver::Now() - began));
          }};
}

void DescribeMembers(const NodeSample& sample, const Status& status, Scrape& scrape) {
  const std::string self = MemberLabel(status.id);
  scrape.Gauge("etcd_server_id", "Always 1; the label is this member's ID.", 1,
               {{"server_id", self}});
  for (const auto& [id, member] : status.membership.membership.members) {
    scrape.Gauge("etcd_network_known_peers", "1 for each member, including this one.", 1,
                 {{"Local", self}, {"Remote", MemberLabel(id)}});
  }
  for (const PeerLinkStats& link : sample.links) {
    const Scrape::Labels ends = {{"Local", self}, {"Remote", MemberLabel(link.peer)}};
    scrape.Gauge("etcd_network_active_peers", "Same as lockstep_peer_connected.", link.connected,
                 ends);
    scrape.Count("etcd_network_disconnected_peers_total", "Connections to a member that were lost.",
                 link.disconnections, ends);
  }
  scrape.Count("etcd_network_peer_received_failures_total",
               "Messages from members that were malformed, or dropped from a full queue.",
               sample.incoming.malformed + sample.queues.peer_dropped);
}

const char* TypeOf(const google::protobuf::MethodDescriptor& method) {
  if (!method.client_streaming()) {
    return method.server_streaming() ? "server_stream" : "unary";
  }
  return method.server_streaming() ? "bidi_stream" : "client_stream";
}

}  // namespace

EtcdMetrics::EtcdMetrics(prometheus::Registry* registry)
    : registry_(registry),
      snapshots_(registry),
      log_sync_time_(RegisterHistogram(registry, "etcd_disk_wal_fsync_duration_seconds",
                                       "Same as lockstep_log_sync_duration_seconds.")
                         .Add({}, ExponentialBuckets(0.001, 14))),
      checkpoint_time_(RegisterHistogram(registry, "etcd_disk_backend_commit_duration_seconds",
                                         "Same as lockstep_checkpoint_duration_seconds.")
                           .Add({}, ExponentialBuckets(0.001, 14))),
      round_trip_family_(RegisterHistogram(registry, "etcd_network_peer_round_trip_time_seconds",
                                           "Same as lockstep_replication_duration_seconds.")),
      check_results_(prometheus::BuildGauge()
                         .Name("etcd_server_healthcheck")
                         .Help("1 if a check of /livez or /readyz passed when it last ran.")
                         .Register(*registry)),
      checks_(RegisterCounter(registry, "etcd_server_healthchecks_total",
                              "Checks of /livez and /readyz, by their result.")) {
  Family<Histogram>& requests =
      RegisterHistogram(registry, "etcd_server_request_duration_seconds",
                        "Same as lockstep_request_duration_seconds, for keys, leases and logins.");
  Family<Histogram>& ranges =
      RegisterHistogram(registry, "etcd_server_range_duration_seconds",
                        "Time to execute a read and to load its values, sampled about every 2 ms.");
  for (const bool has_succeeded : {false, true}) {
    const std::size_t outcome = has_succeeded ? 1 : 0;
    const char* const success = has_succeeded ? "true" : "false";
    range_times_.at(outcome) = &ranges.Add({{"success", success}}, ExponentialBuckets(0.0001, 20));
    for (const char* const type :
         {"Put", "Range", "DeleteRange", "Txn", "LeaseGrant", "LeaseRevoke", "Authenticate"}) {
      request_times_.at(Method(type).index()).at(outcome) =
          &requests.Add({{"success", success}, {"type", type}}, ExponentialBuckets(0.001, 14));
    }
  }
}

void EtcdMetrics::AddMethods(const rpc::Methods& methods) {
  for (const auto& [path, method] : methods) {
    const methods::Row& row = methods::RowAt(path);
    calls_.push_back({{{"grpc_method", std::string(row.name())},
                       {"grpc_service", std::string(row.service())},
                       {"grpc_type", TypeOf(methods::DescriptorOf(row))}},
                      method.counts});
    if (const auto* const timed =
            std::ranges::find(kTimedMethods, std::string_view(path), &TimedMethod::path);
        timed != std::end(kTimedMethods)) {
      method.counts->start_timer = std::bind_front(
          &StartCallTimer, &RegisterHistogram(registry_, timed->name, timed->help)
                                .Add({}, ExponentialBuckets(timed->first_bound, timed->bounds)));
    }
  }
}

Histogram& EtcdMetrics::RoundTripTime(NodeId peer) {
  return round_trip_family_.Add({{"To", MemberLabel(peer)}}, ExponentialBuckets(0.0001, 16));
}

void EtcdMetrics::CountRequest(Method method, bool has_succeeded, double seconds) {
  if (Histogram* const times = request_times_.at(method.index()).at(has_succeeded ? 1 : 0)) {
    times->Observe(seconds);
  }
}

void EtcdMetrics::CountPhases(const RequestRecord& request) {
  if (request.kind != RequestKind::kGet && request.kind != RequestKind::kList) {
    return;
  }
  // After this time, etcd repeats its request for a read index.
  constexpr Duration kSlowReadIndex = Milliseconds(500);
  const auto spent = [&request](RequestPhase phase) {
    return request.phases.at(static_cast<std::size_t>(phase));
  };
  range_times_.at(request.has_failed ? 0 : 1)
      ->Observe(InSeconds(spent(RequestPhase::kApply) + spent(RequestPhase::kLoad)));
  if (request.duration() - spent(RequestPhase::kSend) >= kSlowApply) {
    ++slow_reads_;
  }
  if (spent(RequestPhase::kReplication) >= kSlowReadIndex) {
    ++slow_read_indexes_;
  }
}

void EtcdMetrics::CountCheck(const std::string& type, const std::string& name, bool has_passed) {
  check_results_.Add({{"type", type}, {"name", name}}).Set(has_passed ? 1 : 0);
  checks_.Add({{"type", type}, {"name", name}, {"status", has_passed ? "success" : "error"}})
      .Increment();
}

void EtcdMetrics::DescribeWork(const Status& status, const Counted& counted, Scrape& scrape) const {
  const kv::OperationCounts& operations = status.counts.operations;
  scrape.Count("etcd_mvcc_put_total", "Puts that this member has applied.", operations.puts);
  scrape.Count("etcd_mvcc_delete_total",
               "Deletes that this member has applied, including the keys of leases that ended.",
               operations.deletes);
  scrape.Count("etcd_mvcc_range_total", "Reads and conditions that this member has executed.",
               counted.ranges + ToDouble(operations.ranges));
  scrape.Count("etcd_mvcc_txn_total",
               "Transactions of more than one operation that this member has executed.",
               operations.transactions);
  scrape.Count("etcd_debugging_lease_granted_total",
               "Grants of leases that this member has applied.", operations.granted_leases);
  scrape.Count("etcd_debugging_lease_revoked_total",
               "Revocations and expiries of leases that this member has applied.",
               operations.ended_leases);
  scrape.Count("etcd_debugging_server_lease_expired_total",
               "Leases that expired while this member was the leader.",
               status.counts.leases_expired_as_leader);
  scrape.Count("etcd_server_slow_apply_total",
               "Entries that took 100 ms to apply, and reads that took 100 ms.",
               status.counts.slow_entries + slow_reads_);
  scrape.Count("etcd_server_heartbeat_send_failures_total",
               "Heartbeats that this leader sent more than one interval late.",
               status.counts.late_heartbeats);
  scrape.Count("etcd_server_slow_read_indexes_total",
               "Reads that waited 500 ms for a leader or a quorum.", slow_read_indexes_.load());
  scrape.Count("etcd_server_read_indexes_failed_total",
               "Batches of reads that lost their leader before it had confirmed them.",
               status.counts.failed_read_indexes);
  scrape.Gauge("etcd_debugging_mvcc_slow_watcher_total",
               "Watches that are behind the current revision.", status.unsynced_watches);
  scrape.Gauge("etcd_debugging_mvcc_compact_revision", "Revision of the last compaction.",
               status.compacted.value);
  scrape.Count("etcd_server_learner_promote_successes",
               "Promotions of learners requested from this member that succeeded.",
               counted.promotions);
  scrape.Count("etcd_server_learner_promote_failures",
               "Those that were refused, as for a learner that lags.", counted.refused_promotions);
}

void EtcdMetrics::Describe(const NodeSample& sample, const Counted& counted, Scrape& scrape) const {
  if (sample.status) {
    const Status& status = *sample.status;
    const raft::Member* const self = status.membership.membership.Find(status.id);
    const v1::DatabaseSize& size = sample.described.database_size();
    scrape.Gauge("etcd_server_has_leader", "1 if this node knows a leader.",
                 status.leader != NodeId());
    scrape.Gauge("etcd_server_is_leader", "Same as lockstep_is_leader.",
                 status.role == Role::kLeader);
    scrape.Gauge("etcd_server_is_learner", "1 if this node is a learner.",
                 self != nullptr && self->learner);
    scrape.Gauge("etcd_server_proposals_committed_total", "Same as lockstep_commit_index.",
                 status.commit_index.value);
    scrape.Gauge("etcd_server_proposals_applied_total", "Same as lockstep_applied_index.",
                 status.summary.applied_index.value);
    scrape.Gauge("etcd_server_proposals_pending", "Writes in flight in the replica.",
                 status.pending_requests - status.pending_reads);
    scrape.Gauge(
        "etcd_server_quota_backend_bytes",
        "The quota data-bytes-max or, without one, the size in use at which writes are refused.",
        size.quota_bytes());
    scrape.Gauge("etcd_mvcc_db_total_size_in_bytes",
                 "Size of the data as the quota counts it or, without a quota, of state.db and its "
                 "value files.",
                 size.total_bytes());
    scrape.Gauge("etcd_mvcc_db_total_size_in_use_in_bytes",
                 "The same, without free pages and compacted values.", size.in_use_bytes());
    scrape.Gauge("etcd_debugging_mvcc_current_revision", "Same as lockstep_revision.",
                 status.summary.revision.value);
    scrape.Gauge("etcd_debugging_mvcc_keys_total", "Same as lockstep_keys.", status.keys);
    DescribeWork(status, counted, scrape);
    DescribeMembers(sample, status, scrape);
    snapshots_.Describe(status, sample.links, scrape);
  }
  scrape.Gauge("etcd_server_version",
               "Always 1; the label is the etcd version whose API is served.", 1,
               {{"server_version", etcd::kEtcdVersion}});
  const std::string_view cluster = etcd::kEtcdClusterVersion;
  scrape.Gauge("etcd_cluster_version",
               "Always 1; the label is the etcd cluster version that is reported.", 1,
               {{"cluster_version", std::string(cluster.substr(0, cluster.rfind('.')))}});
  scrape.Gauge("etcd_debugging_mvcc_watcher_total", "Open watches of this node's clients.",
               watches_.load());
  scrape.Gauge("etcd_debugging_mvcc_watch_stream_total",
               "Open watch streams of this node's clients.", watch_streams_.load());
  scrape.Count("etcd_server_leader_changes_seen_total", "Same as lockstep_leader_changes_total.",
               counted.leader_changes);
  scrape.Count("etcd_server_proposals_failed_total",
               "Writes that failed with UNAVAILABLE, ABORTED, DEADLINE_EXCEEDED or UNKNOWN.",
               counted.failed_proposals);
  scrape.Count("etcd_server_health_success", "Successful /health checks.", healthy_.load());
  scrape.Count("etcd_server_health_failures", "Failed /health checks.", unhealthy_.load());
  scrape.Count("etcd_network_client_grpc_received_bytes_total", "Bytes received from gRPC clients.",
               sample.received_bytes);
  scrape.Count("etcd_network_client_grpc_sent_bytes_total", "Bytes sent to gRPC clients.",
               sample.sent_bytes);
  for (const PeerLinkStats& link : sample.links) {
    scrape.Count("etcd_network_peer_sent_failures_total",
                 "Dropped messages and failed connections to a member.",
                 link.dropped_messages + link.streams_failed, {{"To", MemberLabel(link.peer)}});
    scrape.Count("etcd_network_peer_sent_bytes_total", "Bytes of Raft messages sent to a member.",
                 link.sent_bytes, {{"To", MemberLabel(link.peer)}});
    const auto received = sample.incoming.received_bytes.find(link.peer);
    scrape.Count("etcd_network_peer_received_bytes_total",
                 "Bytes of Raft messages received from a member.",
                 received == sample.incoming.received_bytes.end() ? 0 : received->second,
                 {{"From", MemberLabel(link.peer)}});
  }
  DescribeCalls(scrape);
}

prometheus::MetricFamily EtcdMetrics::HandlingTimes(const std::vector<Histogram*>& by_method) {
  constexpr const methods::Row* kRows[] = {&methods::kPut,
                                           &methods::kRange,
                                           &methods::kDeleteRange,
                                           &methods::kTxn,
                                           &methods::kCompact,
                                           &methods::kLeaseGrant,
                                           &methods::kLeaseRevoke,
                                           &methods::kLeaseTimeToLive,
                                           &methods::kLeaseLeases,
                                           &methods::kAuthenticate,
                                           &methods::kNativeGet,
                                           &methods::kNativeDelete,
                                           &methods::kNativePutIfAbsent,
                                           &methods::kNativeCompareAndSet};
  prometheus::MetricFamily family;
  family.name = "grpc_server_handling_seconds";
  family.help =
      "Same as lockstep_request_duration_seconds, for keys, leases and logins. A method that both "
      "APIs have is listed under etcd's service.";
  family.type = prometheus::MetricType::Histogram;
  for (const methods::Row* const row : kRows) {
    prometheus::ClientMetric times = by_method[Method(row->label).index()]->Collect();
    if (times.histogram.sample_count != 0 || row == &methods::kPut) {  // most are never called
      times.label = {{"grpc_method", std::string(row->name())},
                     {"grpc_service", std::string(row->service())},
                     {"grpc_type", "unary"}};
      family.metric.push_back(std::move(times));
    }
  }
  return family;
}

prometheus::MetricFamily EtcdMetrics::ApplyDurations(const ReplicaCounts& counts) {
  prometheus::MetricFamily family;
  family.name = "etcd_server_apply_duration_seconds";
  family.help =
      "Time to apply an entry. One that neither waits for the disk nor needs several slices counts "
      "as 0.";
  family.type = prometheus::MetricType::Histogram;
  for (const auto& [success, times] :
       {std::pair("true", &counts.succeeded_entries), {"false", &counts.failed_entries}}) {
    prometheus::ClientMetric& metric = family.metric.emplace_back();
    metric.label = {{"success", success}, {"version", "v3"}};
    metric.histogram.sample_sum = InSeconds(times->sum);
    double bound = InSeconds(ApplyTimes::kFirstBound);
    for (const std::uint64_t entries : times->buckets) {
      metric.histogram.sample_count += entries;
      metric.histogram.bucket.push_back(
          {metric.histogram.sample_count, std::exchange(bound, bound * 2)});
    }
    metric.histogram.bucket.back().upper_bound = std::numeric_limits<double>::infinity();
  }
  return family;
}

void EtcdMetrics::DescribeCalls(Scrape& scrape) const {
  for (const auto& [labels, counts] : calls_) {
    const std::string& method = labels.at("grpc_method");
    const std::string& service = labels.at("grpc_service");
    if (method == "Defragment") {
      std::uint64_t ended = 0;
      for (const std::atomic<std::uint64_t>& each : counts->ended) {
        ended += each;
      }
      scrape.Gauge("etcd_disk_defrag_inflight", "1 during a Defragment call.",
                   counts->begun > ended);
    } else if (service == methods::kWatch.service() || method == "LeaseKeepAlive") {
      scrape.Count(
          "etcd_network_server_stream_failures_total",
          "Streams that ended with INTERNAL or RESOURCE_EXHAUSTED, as after a malformed or "
          "oversized request.",
          counts->ended.at(static_cast<std::size_t>(absl::StatusCode::kInternal)) +
              counts->ended.at(static_cast<std::size_t>(absl::StatusCode::kResourceExhausted)),
          {{"API", method == "Watch" ? "watch" : "lease-keepalive"}, {"Type", "receive"}});
    }
    scrape.Count("grpc_server_started_total", "RPCs started by clients, including JSON requests.",
                 counts->begun.load(), labels);
    for (std::size_t code = 0; code < kGoCodeNames.size(); ++code) {
      const std::uint64_t ended = counts->ended[code];
      if (ended != 0 || code == 0) {  // most codes never occur
        Scrape::Labels all = labels;
        all.emplace("grpc_code", kGoCodeNames[code]);
        scrape.Count("grpc_server_handled_total",
                     "Completed RPCs, by status code. Redirected: a follower named the leader.",
                     ended, all);
      }
    }
  }
}

}  // namespace lockstep::server
