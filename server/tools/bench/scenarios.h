// What is measured of a cluster besides how it answers under load: how long it takes to serve again after
// something has happened to its nodes, and what its clients' things cost it in memory.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_SCENARIOS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_SCENARIOS_H_

#include <array>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

struct Scenario {
  const char* name;     // as the flag that asks for it
  const char* unit;     // "seconds" or "bytes"
  const char* meaning;  // of the number
  std::size_t nodes_min;
  // All nodes run and have caught up before and after it. `fill` puts each key once.
  absl::StatusOr<double> (*measure)(Cluster& cluster, const LoadOptions& fill);
};
extern const std::array<Scenario, 5> kScenarios;

// Puts a key at all endpoints, again and again, until one of them accepts it: the time until then.
// Unavailable after `timeout`.
absl::StatusOr<Duration> TimeToFirstPut(Api& api, const std::vector<Address>& endpoints,
                                        Duration timeout);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_SCENARIOS_H_
