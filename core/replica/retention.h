// How much history a leader lets the cluster keep. It asks for compaction through the log, as clients
// can: what is forgotten is the same everywhere, whatever other members are set to.

#ifndef LOCKSTEP_CORE_REPLICA_RETENTION_H_
#define LOCKSTEP_CORE_REPLICA_RETENTION_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "core/kv/machine/machine.h"
#include "core/types.h"

namespace lockstep {

class Retention {
 public:
  // What is older than `age`, or beyond so many bytes, may go. So may what keeps the index near
  // `index_bytes` of memory. 0 sets no such bound.
  Retention(Duration age, std::uint64_t bytes, std::uint64_t index_bytes = 0)
      : age_(age), bytes_(bytes), index_bytes_(index_bytes) {}

  // The revision from which on history is to be kept, if it is time for that. It takes no more than half
  // of `room`, the bytes that disks have left for data: so it goes before anybody is refused for want of
  // space. To be called with each input, on all nodes: who leads next knows
  // how old things are.
  std::optional<Revision> Due(const kv::Machine& machine, std::uint64_t room, Instant now);

  // Whether a revision that Due() has returned is due for want of space, and not by age.
  bool IsEarly(Revision due) const { return due > expired_; }

  std::size_t size() const { return marks_.size(); }

 private:
  struct Mark {
    Instant at;
    Revision revision;  // of the data then
  };

  Duration age_;
  std::uint64_t bytes_;
  std::uint64_t index_bytes_;
  // One for each hundredth of `age_`, as long as this node knows. What a node that starts does not know
  // is as old as its start.
  std::deque<Mark> marks_;
  Revision expired_;  // by age; it stays due until a leader has compacted it
  Revision asked_;    // what was returned last, and when
  Instant asked_at_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_RETENTION_H_
