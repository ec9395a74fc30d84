// Estimates what the entries that a leader has not applied will add to the index. A small key takes twenty times as much
// there as in the log, so a burst of writes could exceed the limit before the first of them is applied.

#ifndef LOCKSTEP_CORE_ADMISSION_INDEX_GROWTH_H_
#define LOCKSTEP_CORE_ADMISSION_INDEX_GROWTH_H_

#include <cstdint>

#include "core/kv/command/command_view.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

class IndexGrowth {
 public:
  // Returns about the most that the command adds. Deletes add nothing, because the index has reserved their memory.
  static std::uint64_t Of(const kv::CommandView& command);

  // Returns an upper bound for the entries after `applied`. It drops to 0 once all that were counted are applied.
  // REQUIRES: `leader` leads.
  std::uint64_t Pending(const raft::Node& leader, Index applied);
  // The same, without the entries of earlier leaders, for which that bound is far too high.
  std::uint64_t PendingOfOwnTerm(const raft::Node& leader, Index applied);
  void Proposed(Index index, std::uint64_t bytes);

 private:
  Term term_;
  Index last_;  // of the entries that bytes_ counts
  std::uint64_t bytes_ = 0;
  std::uint64_t inherited_bytes_ = 0;  // the part of bytes_ that is of earlier terms
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_INDEX_GROWTH_H_
