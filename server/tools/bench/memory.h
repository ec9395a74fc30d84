// What it costs the nodes of a cluster in memory that clients watch keys, and hold leases.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_MEMORY_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_MEMORY_H_

#include "absl/status/statusor.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

// Both begin with a restart of all nodes, since memory that was used once is not always given back. They
// give the bytes for each of 100,000: of a node that has watches of a key each, and of every node for a
// lease. Of `load`, the number of connections and the timeout count.
absl::StatusOr<double> MemoryOfWatch(Cluster& cluster, const LoadOptions& load);
absl::StatusOr<double> MemoryOfLease(Cluster& cluster, const LoadOptions& load);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_MEMORY_H_
