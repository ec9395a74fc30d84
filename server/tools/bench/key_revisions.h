// What a client knows of all keys that has listed them, as Kubernetes' API servers do at their start.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_KEY_REVISIONS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_KEY_REVISIONS_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/tls.h"
#include "server/tools/bench/workload.h"

namespace lockstep::server::bench {

// The revision of the last put of each key, by the keys' numbers. Asks in etcd's words, and waits up to
// `timeout` for each of the answers. NotFound: a key is missing.
absl::StatusOr<std::vector<std::uint64_t>> ListRevisions(const Address& address,
                                                         const KeySpace& space, Duration timeout,
                                                         const rpc::TlsClient* tls);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_KEY_REVISIONS_H_
