// What a member has executed since its start, for metrics. It is not replicated, and decides nothing.

#ifndef LOCKSTEP_CORE_KV_OPERATION_COUNTS_H_
#define LOCKSTEP_CORE_KV_OPERATION_COUNTS_H_

#include <cstdint>

namespace lockstep::kv {

struct OperationCounts {
  std::uint64_t puts = 0;
  std::uint64_t deletes = 0;       // a range counts once, and so does each key of a lease that ends
  std::uint64_t ranges = 0;        // the reads and conditions of transactions
  std::uint64_t transactions = 0;  // of more than one operation
  std::uint64_t granted_leases = 0;
  std::uint64_t ended_leases = 0;  // revoked or expired
  std::uint64_t expired_leases = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_OPERATION_COUNTS_H_
