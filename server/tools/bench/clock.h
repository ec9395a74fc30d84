// This process' monotonic clock.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_CLOCK_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_CLOCK_H_

#include <chrono>

#include "core/types.h"

namespace lockstep::server::bench {

inline Instant Now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(
              std::chrono::steady_clock::now().time_since_epoch())
              .count()};
}

inline double ToSeconds(Duration duration) { return static_cast<double>(duration.ns) * 1e-9; }

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CLOCK_H_
