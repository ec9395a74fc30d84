// Measurements that belong together.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_

#include <optional>
#include <vector>

#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

// Each mix of operations is measured with each concurrency.
struct Series {
  std::vector<Mix> mixes;
  std::vector<int> concurrencies;
  std::optional<int> connections;
  LoadOptions load;  // the options common to all measurements
  Duration max_age;  // the staleness bound of kGetBounded

  // Returns the options of one measurement. By default, a low concurrency uses one connection.
  LoadOptions LoadFor(const Mix& mix, int concurrency) const;
  // Both loads put each key once: Fill() with one request per key, BatchedFill() in large transactions.
  LoadOptions Fill() const;
  LoadOptions BatchedFill() const;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_
