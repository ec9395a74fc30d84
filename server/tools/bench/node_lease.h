// The Lease objects by which Kubernetes' nodes send their heartbeats.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_NODE_LEASE_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_NODE_LEASE_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/random.h"

namespace lockstep::server::bench {

// Sets `key` to that of node number `node`. Keys sort by number, and have the length and form of kube-apiserver's, but
// begin with /loadtest, so that a benchmark cannot overwrite real objects.
void SetNodeLeaseKey(std::uint64_t node, std::string* key);

// Sets `value` to the node's Lease, as kube-apiserver stores it. Only its timestamps differ between calls.
void GenerateNodeLease(std::uint64_t node, Random& random, std::string* value);

// All keys have one size, and so have all values.
std::size_t NodeLeaseKeySize();
std::size_t NodeLeaseSize();

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_NODE_LEASE_H_
