// A node's metrics under the names that etcd has for them, which dashboards, alerts and tests look for.
// docs/reference/metrics.md says what each of them is here.
//
// What is measured for a name of Lockstep's own (server/shell/observe/metrics.h) is told again, and not measured twice.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_METRICS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_METRICS_H_

#include <prometheus/histogram.h>
#include <prometheus/registry.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/kv/types.h"
#include "core/types.h"
#include "server/node/rpc/call.h"
#include "server/shell/observe/scrape.h"

namespace lockstep::server {

struct NodeSample;

// All functions are thread-safe and do not block, but for AddMethods().
class EtcdMetrics {
 public:
  // The registry must outlive this. It serves the times, since etcd's buckets are others than ours.
  explicit EtcdMetrics(prometheus::Registry* registry);

  // From now on their calls are told. REQUIRES: nobody else uses this yet.
  void AddMethods(const rpc::Methods& methods);

  void CountLogSync(double seconds) { log_sync_time_.Observe(seconds); }
  void CountCheckpoint(double seconds) { checkpoint_time_.Observe(seconds); }
  // Makes the series of a member, too, if there is none.
  prometheus::Histogram& RoundTripTime(NodeId peer);

  // Of a transaction that a client was answered.
  void CountOperations(const kv::TransactionResult& result);
  void CountHealth(bool is_well) { ++(is_well ? healthy_ : unhealthy_); }
  // So many more, or less.
  void AddWatches(std::int64_t number) { watches_ += number; }
  void AddWatchStreams(std::int64_t number) { watch_streams_ += number; }

  // What other metrics have counted, ever.
  struct Counted {
    double leader_changes = 0;
    double failed_proposals = 0;
    double ranges = 0;  // outside of transactions
    double leases_granted = 0;
    double leases_revoked = 0;
  };
  void Describe(const NodeSample& sample, const Counted& counted, Scrape& scrape) const;
  // The request durations under etcd's name and labels. `by_method` has one for each Method.
  static prometheus::MetricFamily HandlingTimes(
      const std::vector<prometheus::Histogram*>& by_method);

 private:
  struct Calls {
    Scrape::Labels labels;
    std::shared_ptr<const rpc::CallCounts> counts;
  };
  struct Operations {
    std::uint64_t puts = 0;
    std::uint64_t deletes = 0;
    std::uint64_t ranges = 0;
  };

  static void Add(const kv::TransactionResult& result, Operations* sum);
  void DescribeCalls(Scrape& scrape) const;

  std::vector<Calls> calls_;
  prometheus::Histogram& log_sync_time_;
  prometheus::Histogram& checkpoint_time_;
  prometheus::Family<prometheus::Histogram>& round_trip_family_;
  std::atomic<std::uint64_t> puts_ = 0;
  std::atomic<std::uint64_t> deletes_ = 0;
  std::atomic<std::uint64_t> ranges_ = 0;
  std::atomic<std::uint64_t> transactions_ = 0;
  std::atomic<std::uint64_t> healthy_ = 0;
  std::atomic<std::uint64_t> unhealthy_ = 0;
  std::atomic<std::int64_t> watches_ = 0;
  std::atomic<std::int64_t> watch_streams_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_METRICS_H_
