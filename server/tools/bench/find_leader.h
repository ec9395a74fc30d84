// Which member takes writes.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_FIND_LEADER_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_FIND_LEADER_H_

#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/tools/bench/api.h"

namespace lockstep::server::bench {

// Polls `endpoints` until one is the leader, and returns it. After `timeout`, returns Unavailable with their responses.
absl::StatusOr<Address> FindLeader(Api& api, const std::vector<Address>& endpoints,
                                   Duration timeout);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_FIND_LEADER_H_
