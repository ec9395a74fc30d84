// What a leader knows in memory about the cluster that it follows or replays to.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_STANDBY_PROGRESS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_STANDBY_PROGRESS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

// Thread-safe.
class StandbyProgress {
 public:
  // See v1::StandbyStatus.
  struct Values {
    std::optional<Instant> began = {};  // nullopt: this member copies nothing
    Revision other_revision = {};
    std::optional<Instant> caught_up_to = {};  // the copy has all writes up to this time
    std::string copy_error = {};
    std::string poll_error = {};
    std::optional<Instant> compared_at = {};
    std::uint64_t compared_keys = 0;
    bool is_comparing = false;
    std::uint64_t snapshot_bytes_left = 0;
  };

  explicit StandbyProgress(net::Environment& environment) : monitor_(environment.NewMonitor()) {}

  Values Get() const {
    const net::MonitorLock lock(*monitor_);
    return values_;
  }
  // `change` gets a Values&, and must not block.
  template <class Change>
  void Update(const Change& change) {
    const net::MonitorLock lock(*monitor_);
    change(values_);
  }

 private:
  const std::unique_ptr<net::Monitor> monitor_;
  Values values_ ABSL_GUARDED_BY(monitor_);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_STANDBY_PROGRESS_H_
