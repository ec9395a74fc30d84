// Measures watches of quiet prefixes that resume from an old revision, as after the restart of a member.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_RESUMED_WATCHES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_RESUMED_WATCHES_H_

#include <vector>

#include "absl/status/statusor.h"
#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

// Puts one key under each of `options.mix.watchers` new prefixes. Then watches these on one stream to the first
// address, from the last change of key 0, and measures until all have their event. Each watch is one operation.
absl::StatusOr<LoadResult> RunResumedWatches(Api& api, const std::vector<Address>& addresses,
                                             const LoadOptions& options,
                                             const std::vector<ServerProcess>& servers);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_RESUMED_WATCHES_H_
