// Measurements other than load: recovery times after node failures, and the memory used by watches and leases.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_SCENARIOS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_SCENARIOS_H_

#include <array>
#include <cstddef>

#include "absl/status/statusor.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

struct Scenario {
  const char* name;         // also the name of its flag
  const char* unit;         // "seconds" or "bytes"
  const char* description;  // follows the unit in help and reports
  std::size_t nodes_min;
  // All nodes are running and caught up before and after the call. `fill` puts each key once.
  absl::StatusOr<double> (*measure)(Cluster& cluster, const LoadOptions& fill);
};
extern const std::array<Scenario, 5> kScenarios;

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_SCENARIOS_H_
