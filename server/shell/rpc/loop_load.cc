#include "server/shell/rpc/loop_load.h"

#include <algorithm>

namespace lockstep::server::rpc {

std::int64_t BusyMeter::WorkAt(std::int64_t second) const {
  return work_ns_ >> std::clamp<std::int64_t>(second - second_, 0, 63);
}

void BusyMeter::Add(Duration work, Instant now) {
  const std::int64_t second = now.ns / Seconds(1).ns;
  work_ns_ = WorkAt(second) + work.ns;
  second_ = second;
}

double BusyMeter::Utilization(Instant now) const {
  // All earlier seconds together weigh as much as one.
  const std::int64_t weighted_ns = Seconds(1).ns + now.ns % Seconds(1).ns;
  return static_cast<double>(WorkAt(now.ns / Seconds(1).ns)) / static_cast<double>(weighted_ns);
}

std::size_t LeastLoaded(std::span<const LoopLoad> loops) {
  // Connections also count by their number, since new ones have no load yet: each as a hundredth of a busy loop, and
  // all together as at most one. So a burst of them is spread over the loops that have capacity.
  std::size_t all = 0;
  for (const LoopLoad& loop : loops) {
    all += loop.connections;
  }
  const double weight = 1.0 / static_cast<double>(std::max<std::size_t>(all, 100));
  const auto least = std::ranges::min_element(loops, {}, [weight](const LoopLoad& loop) {
    return loop.utilization + weight * static_cast<double>(loop.connections);
  });
  return static_cast<std::size_t>(least - loops.begin());
}

}  // namespace lockstep::server::rpc
