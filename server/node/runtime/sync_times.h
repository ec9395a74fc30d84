// Tracks the durations of a node's recent log syncs.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_SYNC_TIMES_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_SYNC_TIMES_H_

#include <array>
#include <cstddef>
#include <memory>
#include <optional>

#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

// Thread-safe. One sync is in flight at a time.
class SyncTimes {
 public:
  explicit SyncTimes(net::Environment& environment) : monitor_(environment.NewMonitor()) {}

  void Begin(Instant now);
  void End(Instant now);

  // Returns the median of the last nine syncs. A sync that is over five minutes old, or missing, counts as 0.
  Duration Median(Instant now) const;
  // The age of the sync in flight; 0 if there is none.
  Duration InFlight(Instant now) const;

 private:
  static constexpr std::size_t kKept = 9;
  struct Sync {
    Instant ended;
    Duration took;
  };

  const std::unique_ptr<net::Monitor> monitor_;
  std::optional<Instant> began_ ABSL_GUARDED_BY(monitor_);
  std::array<Sync, kKept> syncs_ ABSL_GUARDED_BY(monitor_) = {};
  std::size_t count_ ABSL_GUARDED_BY(monitor_) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_SYNC_TIMES_H_
