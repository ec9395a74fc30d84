// What a leader knows in memory about the cluster that it follows or replays to, and a member about its standbys.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_STANDBY_PROGRESS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_STANDBY_PROGRESS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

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
    // The problem of each predecessor that was checked, by its first URL; empty if it is fenced.
    std::map<std::string, std::string> predecessors = {};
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

  // Records that the standby with this cluster name has polled this member.
  void AddStandby(const std::string& name, Instant now) {
    const net::MonitorLock lock(*monitor_);
    std::erase_if(standbys_, [now](const auto& each) { return each.second <= now; });
    if (!name.empty() && (standbys_.size() < kStandbysMax || standbys_.contains(name))) {
      standbys_[name.substr(0, kNameBytesMax)] = now + kStandbyLasts;
    }
  }
  std::vector<std::string> RecentStandbys(Instant now) const {
    const net::MonitorLock lock(*monitor_);
    std::vector<std::string> names;
    for (const auto& [name, expires] : standbys_) {
      if (now < expires) {
        names.push_back(name);
      }
    }
    return names;
  }

 private:
  static constexpr std::size_t kStandbysMax = 16;
  static constexpr std::size_t kNameBytesMax = 256;
  static constexpr Duration kStandbyLasts = Seconds(10);

  const std::unique_ptr<net::Monitor> monitor_;
  Values values_ ABSL_GUARDED_BY(monitor_);
  std::map<std::string, Instant> standbys_ ABSL_GUARDED_BY(monitor_);  // when each expires
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_STANDBY_PROGRESS_H_
