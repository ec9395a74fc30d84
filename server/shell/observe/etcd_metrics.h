// A node's metrics under etcd's names, for existing dashboards, alerts and tests (docs/reference/metrics.md).
//
// Measurements that Lockstep's own metrics (server/shell/observe/metrics.h) already have are reused.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_METRICS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_METRICS_H_

#include <prometheus/gauge.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/types.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/observe/etcd_snapshot_metrics.h"
#include "server/shell/observe/scrape.h"

namespace lockstep::server {

struct NodeSample;

// All functions except AddMethods() are thread-safe and do not block.
class EtcdMetrics {
 public:
  // `registry` must outlive this object. It gets separate histograms, since etcd's buckets differ from ours.
  explicit EtcdMetrics(prometheus::Registry* registry);

  // Exports the call counts of `methods`. REQUIRES: no other thread uses this object yet.
  void AddMethods(const rpc::Methods& methods);

  void CountLogSync(double seconds) { log_sync_time_.Observe(seconds); }
  void CountCheckpoint(double seconds) { checkpoint_time_.Observe(seconds); }
  // Returns the peer's histogram, creating it if needed.
  prometheus::Histogram& RoundTripTime(NodeId peer);

  EtcdSnapshotMetrics& snapshots() { return snapshots_; }

  void CountRequest(Method method, bool has_succeeded, double seconds);
  void CountPhases(const RequestRecord& request);
  void CountCheck(const std::string& type, const std::string& name, bool has_passed);
  void CountHealth(bool is_healthy) { ++(is_healthy ? healthy_ : unhealthy_); }
  // `number` may be negative.
  void AddWatches(std::int64_t number) { watches_ += number; }
  void AddWatchStreams(std::int64_t number) { watch_streams_ += number; }

  // Totals taken from Lockstep's own metrics.
  struct Counted {
    double leader_changes = 0;
    double failed_proposals = 0;
    double ranges = 0;  // outside of transactions
    double promotions = 0;
    double refused_promotions = 0;
  };
  // Adds the current values to `scrape`.
  void Describe(const NodeSample& sample, const Counted& counted, Scrape& scrape) const;
  // The request durations under etcd's name and labels. `by_method` has one for each Method.
  static prometheus::MetricFamily HandlingTimes(
      const std::vector<prometheus::Histogram*>& by_method);
  static prometheus::MetricFamily ApplyDurations(const ReplicaCounts& counts);

 private:
  struct Calls {
    Scrape::Labels labels;
    std::shared_ptr<const rpc::CallCounts> counts;
  };
  // The series for failure and for success.
  using ByOutcome = std::array<prometheus::Histogram*, 2>;

  void DescribeWork(const Status& status, const Counted& counted, Scrape& scrape) const;
  void DescribeCalls(Scrape& scrape) const;

  std::vector<Calls> calls_;
  prometheus::Registry* const registry_;
  EtcdSnapshotMetrics snapshots_;
  prometheus::Histogram& log_sync_time_;
  prometheus::Histogram& checkpoint_time_;
  prometheus::Family<prometheus::Histogram>& round_trip_family_;
  prometheus::Family<prometheus::Gauge>& check_results_;
  prometheus::Family<prometheus::Counter>& checks_;
  std::array<ByOutcome, Method::kLabels.size()> request_times_ =
      {};  // null for a method that etcd does not time
  ByOutcome range_times_ = {};
  std::atomic<std::uint64_t> slow_reads_ = 0;
  std::atomic<std::uint64_t> slow_read_indexes_ = 0;
  std::atomic<std::uint64_t> healthy_ = 0;
  std::atomic<std::uint64_t> unhealthy_ = 0;
  std::atomic<std::int64_t> watches_ = 0;
  std::atomic<std::int64_t> watch_streams_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_METRICS_H_
