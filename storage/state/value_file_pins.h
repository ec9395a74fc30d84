// Tracks the readers of state.db, so that a value file can be deleted while a Raft snapshot is being read.

#ifndef LOCKSTEP_STORAGE_STATE_VALUE_FILE_PINS_H_
#define LOCKSTEP_STORAGE_STATE_VALUE_FILE_PINS_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace lockstep::storage {

// Thread-safe.
class ValueFilePins {
 public:
  // A read transaction holds a pin from before it begins until it has ended. The view of a Raft snapshot holds one only
  // until SetViewOpen().
  std::shared_ptr<void> Pin() const {
    const std::lock_guard lock(mutex_);
    return pin_;
  }
  // Returns a pointer that expires when the pins since the previous call are released.
  std::weak_ptr<void> ObservePins() {
    const std::lock_guard lock(mutex_);
    return std::exchange(pin_, std::make_shared<bool>());
  }

  // Call it before a commit refers to the file.
  void SetLastFile(std::uint32_t number) {
    const std::lock_guard lock(mutex_);
    last_file_ = number;
  }
  void SetViewOpen(bool is_open) {
    const std::lock_guard lock(mutex_);
    last_file_of_view_ = is_open ? std::optional(last_file_) : std::nullopt;
  }
  // The view reads no later file. Nullopt if it is closed.
  std::optional<std::uint32_t> last_file_of_view() const {
    const std::lock_guard lock(mutex_);
    return last_file_of_view_;
  }

 private:
  mutable std::mutex mutex_;  // guards all fields
  std::shared_ptr<void> pin_ = std::make_shared<bool>();
  std::uint32_t last_file_ = 0;
  std::optional<std::uint32_t> last_file_of_view_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_VALUE_FILE_PINS_H_
