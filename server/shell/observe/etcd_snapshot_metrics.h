// etcd's metrics of the Raft snapshots that a member sends and receives.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_SNAPSHOT_METRICS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_SNAPSHOT_METRICS_H_

#include <map>
#include <optional>
#include <vector>

#include "core/replica.h"
#include "net/shell/mutex.h"
#include "server/node/runtime/peer_directory.h"
#include "server/shell/observe/etcd_series.h"
#include "server/shell/observe/scrape.h"

namespace lockstep::server {

// Thread-safe.
class EtcdSnapshotMetrics {
 public:
  // `registry` must outlive this object.
  explicit EtcdSnapshotMetrics(prometheus::Registry* registry);

  // Creates the series of this peer, so that they are exported even while zero.
  void AddPeer(NodeId peer);

  void CountChunkRead(Duration took);
  void CountChunkStored(Duration took);
  void CountInstallation(Duration took);
  void Count(const Event& event);

  void Describe(const Status& status, const std::vector<PeerLinkStats>& links,
                Scrape& scrape) const;

 private:
  // A run of chunks. The replica does not report an abandoned transfer, so a long pause ends it too.
  struct Transfer {
    void AddChunk(Duration took);
    bool IsActive() const;
    // Returns its duration in seconds.
    double End();

    Instant began;
    std::optional<Instant> last_chunk;
  };

  prometheus::Family<prometheus::Counter>& sent_;
  prometheus::Family<prometheus::Counter>& send_failures_;
  prometheus::Family<prometheus::Counter>& received_;
  prometheus::Family<prometheus::Counter>& receive_failures_;
  prometheus::Family<prometheus::Histogram>& send_times_;
  prometheus::Family<prometheus::Histogram>& receive_times_;
  prometheus::Histogram& installation_time_;
  prometheus::Histogram& chunk_time_;

  mutable net::Mutex mutex_;
  Transfer sending_ ABSL_GUARDED_BY(mutex_);
  Transfer receiving_ ABSL_GUARDED_BY(mutex_);
  // The last chunk is repeated while the follower installs the snapshot.
  std::map<NodeId, Index> last_sent_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_SNAPSHOT_METRICS_H_
