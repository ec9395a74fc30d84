// A node's Prometheus metrics. docs/reference/metrics.md lists them.
//
// Counters and histograms are updated as events happen. Gauges (indexes, queues, memory) are sampled at each scrape.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_METRICS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_METRICS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "net/proto/cluster.pb.h"
#include "server/node/backup/backup_directory.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/driver/driver.h"
#include "server/shell/peers/service.h"
#include "server/shell/peers/transport.h"

namespace lockstep::server {

// A node's state at the time of a scrape.
struct NodeSample {
  std::optional<Status> status;         // empty if the replica did not respond in time
  v1::StatusResponse described;         // `status` as clients see it; empty without it
  std::optional<BackupStatus> backups;  // empty without backup-dir
  std::vector<kv::UserUsage> limited_users;
  const MemoryLedger* memory = nullptr;
  QueueLengths queues;
  std::size_t waiting_responses = 0;  // not yet encoded
  std::vector<PeerLinkStats> links;   // to the other members
  PeerServiceStats incoming;          // from the other members
  std::uint64_t log_db_bytes = 0;
  std::uint64_t state_db_bytes = 0;
  std::uint64_t refused_connections = 0;  // total, for lack of descriptors or memory
  std::uint64_t dropped_log_lines = 0;    // total
  // The total traffic of gRPC clients.
  std::uint64_t received_bytes = 0;
  std::uint64_t sent_bytes = 0;
};

// All functions except AddMethods() are thread-safe and do not block.
class Metrics final : public RequestMetrics {
 public:
  Metrics();
  ~Metrics() override;

  // Creates the series of these peers, so that they are exported even while zero.
  void AddPeers(const std::vector<NodeId>& peers);

  // Exports the call counts of `methods`. REQUIRES: no other thread uses this object yet.
  void AddMethods(const rpc::Methods& methods);

  void CountRequest(Method method, absl::StatusCode code, Duration took) override;
  void CountRead(ReadPath path) override;
  void CountPhases(const RequestRecord& request) override;
  void AddWatches(std::int64_t number) override;
  void AddWatchStreams(std::int64_t number) override;

  // Counts the result of a /health check.
  void CountHealth(bool is_healthy);
  // Counts one check of /livez or /readyz. `type` is the path without its slash.
  void CountCheck(const std::string& type, const std::string& name, bool has_passed);
  void CountLogSync(Duration took, std::size_t writes, std::size_t entries);
  void CountCheckpoint(Duration took);  // a write of the applied state to disk
  // These three time snapshots: storing the last chunk, storing any other, and reading one to send.
  void CountInstallation(Duration took);
  void CountChunkStored(Duration took, std::size_t bytes);
  void CountChunkRead(Duration took, std::size_t bytes);
  void Count(const Event& event);
  // Records a leader's current commit and replication latencies.
  void Sample(const Status& status);

  // Maps seconds to the number of requests that took at most that long. The last key is infinity.
  using Buckets = std::map<double, double>;
  // Counts all requests since the start, except for those of monitoring.
  Buckets RequestDurations() const;

  // Returns all metrics, including those of `sample`, in Prometheus' text format 0.0.4.
  std::string Describe(const NodeSample& sample);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_METRICS_H_
