// What Prometheus can scrape from a node. docs/reference/metrics.md has the table of names.
//
// Counts and times are kept here as they happen. What a node simply is at a moment (its indexes,
// its queues, its memory) is asked for when a scrape comes.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_METRICS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_METRICS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "net/proto/cluster.pb.h"
#include "server/node/backup/backup_status.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/request_metrics.h"
#include "server/shell/driver/driver.h"
#include "server/shell/peers/service.h"
#include "server/shell/peers/transport.h"

namespace lockstep::server {

// A node at one moment.
struct NodeSample {
  std::optional<Status> status;         // empty if the core thread did not answer in time
  v1::StatusResponse described;         // the same for clients; empty without `status`
  std::optional<BackupStatus> backups;  // empty without backup-dir
  QueueLengths queues;
  std::size_t waiting_responses = 0;  // that nobody has encoded yet
  std::vector<PeerLinkStats> links;   // to the other members
  PeerServiceStats incoming;          // from the other members
  std::uint64_t log_db_bytes = 0;
  std::uint64_t state_db_bytes = 0;
  std::uint64_t refused_connections = 0;  // for want of descriptors, ever
  std::uint64_t dropped_log_lines = 0;    // ever
  // From and to clients that speak gRPC, ever.
  std::uint64_t received_bytes = 0;
  std::uint64_t sent_bytes = 0;
};

// All functions are thread-safe and do not block, but for AddMethods().
class Metrics final : public RequestMetrics {
 public:
  Metrics();
  ~Metrics() override;

  // From now on there are series of these other members, whether there is something to count or
  // not.
  void AddPeers(const std::vector<NodeId>& peers);

  // From now on their calls are told. REQUIRES: nobody else uses this yet.
  void AddMethods(const rpc::Methods& methods);

  void CountRequest(Method method, absl::StatusCode code, Duration took) override;
  void CountRead(ReadPath path) override;
  void CountOperations(const ReplyResult& reply) override;
  void AddWatches(std::int64_t number) override;
  void AddWatchStreams(std::int64_t number) override;

  // Whether a probe was told that all is well.
  void CountHealth(bool is_well);
  void CountLogSync(Duration took, std::size_t writes, std::size_t entries);
  void CountCheckpoint(Duration took);
  void CountInstallation(Duration took);
  void CountPartStored(Duration took, std::size_t bytes);
  void CountPartRead(Duration took, std::size_t bytes);
  void Count(const Event& event);
  // A leader's times of commit and replication, as they are at this moment.
  void Sample(const Status& status);

  // All of it, and what `sample` shows, in Prometheus' text format 0.0.4.
  std::string Describe(const NodeSample& sample);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_METRICS_H_
