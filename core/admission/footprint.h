// Measures the memory of a replica's data and of Raft's buffers, and charges it to the ledger.

#ifndef LOCKSTEP_CORE_ADMISSION_FOOTPRINT_H_
#define LOCKSTEP_CORE_ADMISSION_FOOTPRINT_H_

#include <cstdint>
#include <optional>

#include "core/admission/ledger.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/replica/checkpoints.h"
#include "core/replica/watches.h"

namespace lockstep {

class Footprint {
 public:
  // The arguments must outlive this.
  Footprint(const ReplicaConfig& config, MemoryLedger* ledger, const raft::Node& node,
            const kv::Machine& machine, const Checkpoints& checkpoints, const Watches& watches)
      : config_(config),
        ledger_(*ledger),
        node_(node),
        machine_(machine),
        checkpoints_(checkpoints),
        watches_(watches) {}

  const MemoryLedger& ledger() const { return ledger_; }

  // The index, and all else that shares its limit.
  std::uint64_t IndexBytes() const {
    return machine_.store().history().reserved_bytes() + BytesBesideHistory();
  }
  std::uint64_t BytesBesideHistory() const;
  // The same without the tombstones of the newest revision. They can be compacted only after another write, so they
  // must not prevent it.
  std::uint64_t LastingIndexBytes() const;
  IndexParts DivideIndex() const;
  // Whether much of the index is history that can be erased now.
  bool HasErasableHistory() const;

  // Whether the log and the changes that no checkpoint has stored exceed Raft's account.
  bool AreBuffersFull() const {
    return ledger_.has_limit() && BufferBytes() > ledger_.Minimum(MemoryAccount::kRaft);
  }
  std::uint64_t CacheBytesMax() const;

  // Updates the ledger. `both_indexes_bytes` includes the index of a snapshot that is being received.
  // `reserved_for_writes` is the memory for the responses of writes that are not applied yet.
  void Charge(std::uint64_t both_indexes_bytes, std::uint64_t reserved_for_writes);
  // Whether the data must not grow until slow clients have returned memory.
  bool AwaitsLentMemory() const {
    return lent_memory_deadline_ && node_.now() < *lent_memory_deadline_;
  }

 private:
  std::uint64_t FragmentedBytes() const;
  std::uint64_t BufferBytes() const;

  const ReplicaConfig& config_;
  MemoryLedger& ledger_;
  const raft::Node& node_;
  const kv::Machine& machine_;
  const Checkpoints& checkpoints_;
  const Watches& watches_;
  MemoryHold data_memory_{ledger_.meter(MemoryAccount::kData)};
  MemoryHold raft_memory_{ledger_.meter(MemoryAccount::kRaft)};
  std::optional<Instant> lent_memory_deadline_;  // set while the ledger is overdrawn
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_FOOTPRINT_H_
