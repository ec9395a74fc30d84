// Whether a node has room for more data. How much a disk has is an input, as time is.
//
// What is free within a database is room too, but only for the same
// database. So the log and the data are looked at apart. The log is compacted before it runs out
// of room; what the data lacks only deletes bring back.

#ifndef LOCKSTEP_CORE_DISK_SPACE_H_
#define LOCKSTEP_CORE_DISK_SPACE_H_

#include <cstdint>
#include <limits>
#include <optional>

namespace lockstep {

struct DiskSpace {
  std::uint64_t free_bytes = 0;        // by which the node's files may still grow
  std::uint64_t log_file_bytes = 0;    // of log.db-entries
  std::uint64_t state_free_bytes = 0;  // in state.db, which is filled before it grows
  // By which the log may still grow, if it has a directory of its own.
  std::optional<std::uint64_t> log_free_bytes = std::nullopt;
  std::uint64_t value_file_bytes = 0;  // of the value files beside state.db
  std::uint64_t dead_bytes = 0;  // in state.db and the value files: free pages and deleted rows

  friend bool operator==(const DiskSpace&, const DiskSpace&) = default;
};

class DiskReserve {
 public:
  // `bytes` are kept for what deletes, votes and checkpoints write: see docs/reference/disk.md. 0: the
  // disk is never short. Data may take `data_bytes_max` and its index `index_bytes_max` of memory;
  // 0 sets no bound.
  explicit DiskReserve(std::uint64_t bytes, std::uint64_t data_bytes_max = 0,
                       std::uint64_t index_bytes_max = 0)
      : bytes_(bytes), data_bytes_max_(data_bytes_max), index_bytes_max_(index_bytes_max) {}

  // The log in memory holds so many entries with so many bytes, and the data takes `data_bytes`.
  void Measured(const DiskSpace& space, std::uint64_t log_entries, std::uint64_t log_bytes,
                std::uint64_t data_bytes = 0, std::uint64_t index_bytes = 0);

  // There is no room for more data: it has its most, or less than the reserve is left, or half of that
  // for the log. It ends once there is a sixteenth more room than that, so that it does not come and go.
  bool is_short() const { return disk_is_short_ || data_is_full_ || index_is_full_; }
  bool disk_is_short() const { return disk_is_short_; }
  // The log is to hold no more than it must: less than twice the reserve is left for it.
  bool log_is_short() const { return log_is_short_; }
  // What data may still take before there is no room; without bounds more than any disk has.
  std::uint64_t left() const { return left_; }

 private:
  std::uint64_t bytes_;
  std::uint64_t data_bytes_max_;
  std::uint64_t index_bytes_max_;
  std::uint64_t left_ = std::numeric_limits<std::uint64_t>::max();
  bool disk_is_short_ = false;
  bool data_is_full_ = false;
  bool index_is_full_ = false;
  bool log_is_short_ = false;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_DISK_SPACE_H_
