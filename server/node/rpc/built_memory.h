// The memory for what calls build outside the replica: their working state, and responses that the replica has not
// reserved. It counts in the ledger's account for lists until the client has read the response.
//
// A call gets more only while the other calls of its method hold at most as much as stays free. So a flood of one
// method leaves memory for all others, and a call that is alone may take all that is available.

#ifndef LOCKSTEP_SERVER_NODE_RPC_BUILT_MEMORY_H_
#define LOCKSTEP_SERVER_NODE_RPC_BUILT_MEMORY_H_

#include <cstddef>
#include <cstdint>

#include "core/admission/ledger.h"
#include "core/admission/meter.h"

namespace lockstep::server::rpc {

// A response of up to this size takes little more memory than its call.
inline constexpr std::size_t kSmallResponseBytes = 4096;

// What one call has built. Calls on different threads may share a pool.
class BuiltMemory {
 public:
  // What all calls of one method have built.
  class Pool {
   public:
    // The calls may always have `minimum_bytes` together. `ledger` must outlive this.
    Pool(MemoryLedger* ledger, std::uint64_t minimum_bytes);

   private:
    friend class BuiltMemory;

    const MemoryLedger& ledger_;
    const std::uint64_t minimum_bytes_;
    MemoryMeter meter_;  // contended from a refusal until the next success
  };

  // Charges and refuses nothing, as on the peer port.
  BuiltMemory() = default;
  // `pool` must outlive all calls of the methods below.
  explicit BuiltMemory(Pool* pool) : pool_(pool) {}

  std::uint64_t bytes() const { return hold_.bytes(); }
  // Returns false, and changes nothing, if the call must be refused. Up to kSmallResponseBytes always fit.
  [[nodiscard]] bool TryResize(std::uint64_t bytes);
  // For a call that cannot be refused, because it may have taken effect.
  void Resize(std::uint64_t bytes);
  // Whether other clients need this memory.
  bool blocks_others() const;

 private:
  Pool* pool_ = nullptr;
  MemoryHold hold_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_BUILT_MEMORY_H_
