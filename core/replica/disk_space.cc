#include "core/disk_space.h"

#include <algorithm>

namespace lockstep {

void DiskReserve::Measured(const DiskSpace& space, std::uint64_t log_entries,
                           std::uint64_t log_bytes, std::uint64_t data_bytes,
                           std::uint64_t index_bytes) {
  left_ = std::numeric_limits<std::uint64_t>::max();
  if (bytes_ != 0) {
    // More than log.db-entries needs for it, where each entry was saved for itself.
    constexpr std::uint64_t kEntryBytes = 600;
    const std::uint64_t log_holds = 2 * log_bytes + kEntryBytes * log_entries;
    const std::uint64_t for_log = space.log_free_bytes.value_or(space.free_bytes) +
                                  space.log_file_bytes - std::min(space.log_file_bytes, log_holds);
    const std::uint64_t for_data = space.free_bytes + space.state_free_bytes;
    const std::uint64_t needed = disk_is_short_ ? bytes_ + bytes_ / 16 : bytes_;
    disk_is_short_ = for_data < needed || for_log < needed / 2;
    left_ = disk_is_short_ ? 0 : for_data - needed;
    // The log's file never shrinks. If it grew into the reserve, no delete could end the shortage.
    log_is_short_ = for_log < 2 * bytes_;
  }
  if (data_bytes_max_ != 0) {
    const std::uint64_t max = data_bytes_max_ - (data_is_full_ ? data_bytes_max_ / 16 : 0);
    data_is_full_ = data_bytes >= max;
    left_ = std::min(left_, data_is_full_ ? 0 : max - data_bytes);
  }
  if (index_bytes_max_ != 0) {
    index_is_full_ = index_bytes >= index_bytes_max_ - (index_is_full_ ? index_bytes_max_ / 16 : 0);
    left_ = index_is_full_ ? 0 : left_;
  }
}

}  // namespace lockstep
