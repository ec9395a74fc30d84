#include "server/node/runtime/sync_times.h"

#include <algorithm>

namespace lockstep::server {

void SyncTimes::Begin(Instant now) {
  const net::MonitorLock lock(*monitor_);
  began_ = now;
}

void SyncTimes::End(Instant now) {
  const net::MonitorLock lock(*monitor_);
  syncs_[count_++ % kKept] = {.ended = now, .took = now - began_.value_or(now)};
  began_.reset();
}

Duration SyncTimes::Median(Instant now) const {
  constexpr Duration kRecent = Seconds(300);
  const net::MonitorLock lock(*monitor_);
  std::array<Duration, kKept> times = {};
  std::transform(syncs_.begin(), syncs_.end(), times.begin(), [&](const Sync& sync) {
    return now <= sync.ended + kRecent ? sync.took : Duration{};
  });
  std::sort(times.begin(), times.end());
  return times[kKept / 2];
}

Duration SyncTimes::InFlight(Instant now) const {
  const net::MonitorLock lock(*monitor_);
  return std::max(now - began_.value_or(now), Duration{});
}

}  // namespace lockstep::server
