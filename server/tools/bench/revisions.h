// Reads the revisions on which a benchmark's updates, compactions and watches depend.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_REVISIONS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_REVISIONS_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/tls.h"
#include "server/tools/bench/workload.h"

namespace lockstep::server::bench {

// Returns the store's current revision.
absl::StatusOr<std::uint64_t> CurrentRevision(const Address& address, Duration timeout,
                                              const rpc::TlsClient* tls);

// Returns the mod revision of each key, listed through etcd's API as by a starting Kubernetes API server. `timeout`
// applies to each page. Returns NotFound if a key is missing.
absl::StatusOr<std::vector<std::uint64_t>> ListRevisions(const Address& address,
                                                         const KeySpace& space, Duration timeout,
                                                         const rpc::TlsClient* tls);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_REVISIONS_H_
