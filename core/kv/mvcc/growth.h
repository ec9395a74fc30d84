// Decides, before a transaction is executed, whether it would add more keys or bytes than its user has left.

#ifndef LOCKSTEP_CORE_KV_MVCC_GROWTH_H_
#define LOCKSTEP_CORE_KV_MVCC_GROWTH_H_

#include <cstdint>
#include <optional>
#include <span>

#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/reason.h"

namespace lockstep::kv {

// What a transaction may add, in the units of KeyUsage.
struct Headroom {
  std::uint64_t keys = kNoLimit;
  std::uint64_t bytes = kNoLimit;

  friend bool operator==(const Headroom&, const Headroom&) = default;
};

// Returns the limit that the transaction would exceed. What it deletes and overwrites counts in its favor. `path` has
// the branches that it takes, and then those that its nested transactions take, in order. A single put or delete does not pause.
// REQUIRES: the history does not change while the task is paused.
Task<std::optional<Reason>> CheckGrowth(const TransactionView& transaction,
                                        std::span<const bool> path, Headroom headroom,
                                        const History& history, Work& work);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_GROWTH_H_
