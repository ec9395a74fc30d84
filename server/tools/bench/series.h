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
  LoadOptions load;  // all but the three above
  Duration max_age;  // of what kGetBounded reads

  // Of one measurement. One connection is enough for few requests.
  LoadOptions LoadFor(const Mix& mix, int concurrency) const;
  // Puts each key once: with a request for each, or with as many at once as a transaction may have.
  LoadOptions Fill() const;
  LoadOptions FillAtOnce() const;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_
