// The auto-compaction policy. The leader proposes compactions through the log, as clients do, so all members compact
// equally whatever their own settings are.

#ifndef LOCKSTEP_CORE_REPLICA_RETENTION_H_
#define LOCKSTEP_CORE_REPLICA_RETENTION_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "core/kv/machine/machine.h"
#include "core/replica.h"
#include "core/types.h"

namespace lockstep {

class Retention {
 public:
  // History is compacted beyond the configured age, size or number of revisions, and when the index nears its limit.
  explicit Retention(const ReplicaConfig& config)
      : age_(config.history_age),
        bytes_(config.history_bytes),
        index_bytes_(config.index_bytes_max),
        revisions_(config.history_revisions),
        revision_check_interval_(config.history_revisions_interval) {}

  // Returns the revision to compact to, if a compaction is due. History may use at most half of `free_bytes`, the space
  // left for data, so it is compacted before writes are refused. Call it after each input on every node, so that the
  // next leader knows the age of revisions. `other_index_bytes` also count towards the limit of the index.
  std::optional<Revision> DueCompaction(const kv::Machine& machine, std::uint64_t free_bytes,
                                        Instant now, std::uint64_t other_index_bytes = 0);
  // The compaction was not appended to the log, so it is due again immediately.
  void Refused() { proposed_ = {}; }

  // Returns true if lack of space, rather than age or count, made DueCompaction() return this revision.
  bool IsEarly(Revision due) const { return due > expired_; }

  // What the history takes of the size beyond which it is compacted early, and of the index's memory that the rest
  // leaves to it. As of the last DueCompaction().
  struct Space {
    std::uint64_t used = 0;
    std::uint64_t max = kv::kNoLimit;
  };
  const std::array<Space, 2>& history_space() const { return history_space_; }

  std::size_t size() const { return marks_.size(); }

 private:
  struct Mark {
    Instant at;
    Revision revision;  // the store's revision at that time
  };

  Duration age_;
  std::uint64_t bytes_;
  std::uint64_t index_bytes_;
  std::uint64_t revisions_;           // the number of revisions to keep; 0: unlimited
  Duration revision_check_interval_;  // how often that limit is applied
  std::optional<Instant> last_revision_check_;
  // One sample per hundredth of `age_`. Revisions from before the node started count as written at its start.
  std::deque<Mark> marks_;
  Revision expired_;   // by age or count; it stays due until a leader has compacted it
  Revision proposed_;  // the last result of DueCompaction()
  Instant proposed_at_;
  std::array<Space, 2> history_space_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_RETENTION_H_
