// Measures a cluster that has data and leases, but no client.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_IDLE_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_IDLE_H_

#include <vector>

#include "absl/status/statusor.h"
#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

// Grants `options.leases` leases, and waits without a connection. Each second counts as one operation, so the
// duration is rounded up to whole seconds.
absl::StatusOr<LoadResult> RunIdle(Api& api, const std::vector<Address>& addresses,
                                   const LoadOptions& options,
                                   const std::vector<ServerProcess>& servers);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_IDLE_H_
