// Applies one committed entry at a time. An entry pauses when the slice is used up, and while values are loaded from
// disk. Raft continues meanwhile.

#ifndef LOCKSTEP_CORE_REPLICA_APPLIER_H_
#define LOCKSTEP_CORE_REPLICA_APPLIER_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/kv/mvcc/task.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/replica/requests.h"
#include "core/replica/value_loads.h"

namespace lockstep {

class Applier {
 public:
  // `load_bytes` is the approximate size of one load from disk. `loads` and `counts` must outlive this.
  Applier(std::uint64_t slice_units, std::uint64_t load_bytes, ValueLoads* loads,
          ReplicaCounts* counts)
      : slice_(slice_units), load_bytes_(load_bytes), loads_(loads), counts_(counts) {}

  // Starts or resumes the machine's next entry. Returns true if the entry is complete; TakeResult() must follow.
  // REQUIRES: the entry is committed and durable here; slice().left() > 0; !is_loading().
  bool Apply(const raft::Node& node, kv::Machine& machine, const Requests& requests,
             std::vector<kv::AuditRecord>* audit, std::uint64_t result_bytes_max);
  std::optional<kv::CommandResult> TakeResult();
  // Cancels the entry in progress. Call it before the machine is replaced.
  void Abandon();

  bool is_loading() const { return work_.has_value() && work_->is_loading(); }
  Slice& slice() { return slice_; }
  // When Apply() was last called.
  Instant last_slice() const { return last_slice_; }

 private:
  // Loads the values that the next entries are likely to need together with those of this one.
  void Prefetch(const raft::Log& log, const kv::Machine& machine, const Requests& requests);

  Slice slice_;
  Instant last_slice_;
  std::uint64_t load_bytes_;
  ValueLoads* loads_;
  ReplicaCounts* counts_;
  // As of the start of the entry in progress.
  Instant began_;
  std::uint64_t expired_leases_ = 0;
  std::optional<ValueLoads::Work> work_;
  kv::Task<std::optional<kv::CommandResult>> task_;
  Index prefetched_;  // the last entry whose values were requested
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_APPLIER_H_
