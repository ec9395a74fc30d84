// Finds what a request takes once it is decoded, without decoding it. Two bytes on the wire can become hundreds.

#ifndef LOCKSTEP_SERVER_NODE_RPC_REQUEST_COST_H_
#define LOCKSTEP_SERVER_NODE_RPC_REQUEST_COST_H_

#include <google/protobuf/descriptor.h>

#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "core/admission/ledger.h"
#include "server/node/rpc/method_row.h"

namespace lockstep::server::rpc {

// A request with at most this many operations is always decoded, so that its errors come in etcd's order.
inline constexpr std::uint64_t kDecodedOperationsMin = 1024;

// Returns the bytes that the encoded `request` of `type` adds to Cost::call_bytes. Returns nullopt if it has more than
// kDecodedOperationsMin operations, and a list of more than `operations_max`. The request may be malformed.
std::optional<std::uint64_t> RequestCost(const methods::Cost& cost,
                                         const google::protobuf::Descriptor& type,
                                         std::string_view request, std::uint64_t operations_max);

// Whether one more decoded request of `bytes` fits into kRequests now.
bool HasMemoryToDecode(const MemoryLedger& ledger, std::uint64_t bytes);

inline constexpr char kNoMemoryForCall[] =
    "too many requests: the member has no memory for this call now; retry with fewer calls in "
    "flight, or raise memory-bytes-max";

// Returns the error for a request that does not fit. Its text says whether a retry can help.
absl::Status NoMemoryToDecode(const MemoryLedger& ledger, std::uint64_t bytes);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_REQUEST_COST_H_
