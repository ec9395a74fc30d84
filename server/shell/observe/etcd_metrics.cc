#include "server/shell/observe/etcd_metrics.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/node/base/version.h"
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

Histogram::BucketBoundaries ExponentialBuckets(double first, int count) {
  Histogram::BucketBoundaries bounds;
  for (double bound = first; count > 0; --count, bound *= 2) {
    bounds.push_back(bound);
  }
  return bounds;
}

Family<Histogram>& RegisterHistogram(prometheus::Registry* registry, const char* name,
                                     const char* help) {
  return prometheus::BuildHistogram().Name(name).Help(help).Register(*registry);
}

// Formats a member ID as etcd does.
std::string Hex(NodeId node) { return absl::StrCat(absl::Hex(node.value)); }

const char* TypeOf(const std::string& full_name) {
  const google::protobuf::MethodDescriptor* const method =
      google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(full_name);
  if (method == nullptr || (!method->client_streaming() && !method->server_streaming())) {
    return "unary";
  }
  return !method->client_streaming()   ? "server_stream"
         : !method->server_streaming() ? "client_stream"
                                       : "bidi_stream";
}

}  // namespace

EtcdMetrics::EtcdMetrics(prometheus::Registry* registry)
    : log_sync_time_(RegisterHistogram(registry, "etcd_disk_wal_fsync_duration_seconds",
                                       "Same as lockstep_log_sync_duration_seconds.")
                         .Add({}, ExponentialBuckets(0.001, 14))),
      checkpoint_time_(RegisterHistogram(registry, "etcd_disk_backend_commit_duration_seconds",
                                         "Same as lockstep_checkpoint_duration_seconds.")
                           .Add({}, ExponentialBuckets(0.001, 14))),
      round_trip_family_(RegisterHistogram(registry, "etcd_network_peer_round_trip_time_seconds",
                                           "Same as lockstep_replication_duration_seconds.")) {}

void EtcdMetrics::AddMethods(const rpc::Methods& methods) {
  for (const auto& [path, method] : methods) {
    const std::size_t slash = path.rfind('/');
    const std::string service = path.substr(1, slash - 1);
    const std::string name = path.substr(slash + 1);
    calls_.push_back({{{"grpc_method", name},
                       {"grpc_service", service},
                       {"grpc_type", TypeOf(absl::StrCat(service, ".", name))}},
                      method.counts});
  }
}

Histogram& EtcdMetrics::RoundTripTime(NodeId peer) {
  return round_trip_family_.Add({{"To", Hex(peer)}}, ExponentialBuckets(0.0001, 16));
}

void EtcdMetrics::Add(const kv::TransactionResult& result, Operations* sum) {
  for (const kv::OperationResult& each : result.results) {
    if (const auto* nested = std::get_if<kv::NestedResult>(&each)) {
      Add(nested->result.front(), sum);
    } else if (std::holds_alternative<kv::PutResult>(each)) {
      ++sum->puts;
    } else if (std::holds_alternative<kv::DeleteResult>(each) ||
               std::holds_alternative<kv::DeleteRangeResult>(each)) {
      ++sum->deletes;
    } else {
      ++sum->ranges;
    }
  }
}

void EtcdMetrics::CountOperations(const kv::TransactionResult& result) {
  Operations sum;
  Add(result, &sum);
  const auto count = [](std::uint64_t number, std::atomic<std::uint64_t>* all) {
    if (number != 0) {
      all->fetch_add(number, std::memory_order_relaxed);
    }
  };
  count(sum.puts, &puts_);
  count(sum.deletes, &deletes_);
  count(sum.ranges, &ranges_);
  count(sum.puts + sum.deletes + sum.ranges > 1 ? 1 : 0, &transactions_);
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
    scrape.Gauge("etcd_server_proposals_pending", "Same as lockstep_pending_requests.",
                 status.pending_requests);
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
  scrape.Count("etcd_mvcc_put_total",
               "Puts by this node's clients, including those in transactions.", puts_.load());
  scrape.Count("etcd_mvcc_delete_total",
               "Deletes by this node's clients, including those in transactions.", deletes_.load());
  scrape.Count("etcd_mvcc_range_total",
               "Reads by this node's clients, including those in transactions.",
               counted.ranges + ToDouble(ranges_.load()));
  scrape.Count("etcd_mvcc_txn_total",
               "Transactions of more than one operation by this node's clients.",
               transactions_.load());
  scrape.Count("etcd_debugging_lease_granted_total", "Leases granted to clients of this node.",
               counted.leases_granted);
  scrape.Count("etcd_debugging_lease_revoked_total", "Leases revoked by clients of this node.",
               counted.leases_revoked);
  scrape.Count("etcd_network_client_grpc_received_bytes_total", "Bytes received from gRPC clients.",
               sample.received_bytes);
  scrape.Count("etcd_network_client_grpc_sent_bytes_total", "Bytes sent to gRPC clients.",
               sample.sent_bytes);
  for (const PeerLinkStats& link : sample.links) {
    scrape.Count("etcd_network_peer_sent_failures_total",
                 "Dropped messages and failed connections to a member.",
                 link.dropped_messages + link.streams_failed, {{"To", Hex(link.peer)}});
    scrape.Count("etcd_network_peer_sent_bytes_total", "Bytes of Raft messages sent to a member.",
                 link.sent_bytes, {{"To", Hex(link.peer)}});
    const auto received = sample.incoming.received_bytes.find(link.peer);
    scrape.Count("etcd_network_peer_received_bytes_total",
                 "Bytes of Raft messages received from a member.",
                 received == sample.incoming.received_bytes.end() ? 0 : received->second,
                 {{"From", Hex(link.peer)}});
  }
  DescribeCalls(scrape);
}

prometheus::MetricFamily EtcdMetrics::HandlingTimes(const std::vector<Histogram*>& by_method) {
  constexpr struct {
    Method method;
    const char* service;
    const char* name;
  } kRows[] = {
      {"Put", "etcdserverpb.KV", "Put"},
      {"Range", "etcdserverpb.KV", "Range"},
      {"DeleteRange", "etcdserverpb.KV", "DeleteRange"},
      {"Txn", "etcdserverpb.KV", "Txn"},
      {"Compact", "etcdserverpb.KV", "Compact"},
      {"LeaseGrant", "etcdserverpb.Lease", "LeaseGrant"},
      {"LeaseRevoke", "etcdserverpb.Lease", "LeaseRevoke"},
      {"LeaseTimeToLive", "etcdserverpb.Lease", "LeaseTimeToLive"},
      {"Leases", "etcdserverpb.Lease", "LeaseLeases"},
      {"Authenticate", "etcdserverpb.Auth", "Authenticate"},
      {"Get", "lockstep.v1.Kv", "Get"},
      {"Delete", "lockstep.v1.Kv", "Delete"},
      {"PutIfAbsent", "lockstep.v1.Kv", "PutIfAbsent"},
      {"CompareAndSet", "lockstep.v1.Kv", "CompareAndSet"},
  };
  prometheus::MetricFamily family;
  family.name = "grpc_server_handling_seconds";
  family.help =
      "Same as lockstep_request_duration_seconds, for keys, leases and logins. A method that both "
      "APIs have is listed under etcd's service.";
  family.type = prometheus::MetricType::Histogram;
  for (const auto& [method, service, name] : kRows) {
    prometheus::ClientMetric times = by_method[method.index()]->Collect();
    if (times.histogram.sample_count != 0 || method == "Put") {  // most are never called
      times.label = {{"grpc_method", name}, {"grpc_service", service}, {"grpc_type", "unary"}};
      family.metric.push_back(std::move(times));
    }
  }
  return family;
}

void EtcdMetrics::DescribeCalls(Scrape& scrape) const {
  for (const auto& [labels, counts] : calls_) {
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
