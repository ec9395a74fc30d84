// Runs etcd's own benchmark tool as the load, and measures the servers meanwhile.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_ETCD_BENCHMARK_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_ETCD_BENCHMARK_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

// Runs `options.benchmark_command` with the addresses, concurrency and connections of this load. The result has no
// latencies. Returns Unavailable with the last line of the tool's output if that has no summary.
absl::StatusOr<LoadResult> RunEtcdBenchmark(Api& api, const std::vector<Address>& addresses,
                                            const LoadOptions& options,
                                            const std::vector<ServerProcess>& servers);

// Reads the time, operations and errors from the output of that tool.
absl::StatusOr<LoadResult> ParseEtcdBenchmark(const std::string& output);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_ETCD_BENCHMARK_H_
