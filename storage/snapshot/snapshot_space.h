// The disk space of an incoming snapshot, whose chunks are stored beside the data until the last one arrives.

#ifndef LOCKSTEP_STORAGE_SNAPSHOT_SNAPSHOT_SPACE_H_
#define LOCKSTEP_STORAGE_SNAPSHOT_SNAPSHOT_SPACE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "core/raft/message.h"
#include "storage/sqlite/free_space.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

// A snapshot must leave the reserve, unless it takes at most a quarter of what was available: a member that is short of
// space may need a small snapshot to learn of the deletes that end the shortage.
class SnapshotSpace {
 public:
  struct Measurement {
    PageCounts pages;
    std::uint64_t disk_free_bytes = 0;
    std::uint64_t reusable_bytes = 0;  // in state.db
    std::uint64_t reserve_bytes = 0;
  };

  // Returns why a chunk with `row_bytes` of rows does not fit, or "" if it does. After a refusal, all chunks of that
  // snapshot are refused until there is more space, so that the leader's retries do not fill the disk again and again.
  std::string Admit(const raft::SnapshotPart& chunk, std::uint64_t row_bytes,
                    const Measurement& now);

 private:
  std::optional<std::uint64_t> used_at_first_chunk_;  // unknown if an earlier process stored it
  raft::LogPosition refused_;
  std::uint64_t refused_bytes_ = 0;  // what that snapshot needs before it is tried again
};

// Returns an upper bound of the pages that clearing a side writes to the write-ahead log.
std::uint64_t PagesToClearSide(const PageCounts& pages);

// Deletes the last blocks of `side`, and shrinks the file by about `count` pages, in the open transaction. Unlike
// clearing the side, that needs almost no space, because SQLite does not write the pages beyond the new end.
absl::Status DropLastBlocks(const Connection& connection, Side side, std::uint64_t count);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_SNAPSHOT_SPACE_H_
