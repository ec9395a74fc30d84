// The context of one read, log entry or watch response while it is computed.
//
// The computation is a coroutine (Task). It pauses when it has used up its slice; when it needs values that are only on
// disk; and before large allocations. Its owner resumes it. No result depends on the pauses.

#ifndef LOCKSTEP_CORE_KV_MVCC_WORK_H_
#define LOCKSTEP_CORE_KV_MVCC_WORK_H_

#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "core/bytes.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class History;
class Version;

inline constexpr std::uint64_t kUnlimited = std::numeric_limits<std::uint64_t>::max();

// The memory of a KeyValue beyond its bytes.
inline constexpr std::uint64_t kKeyValueMemoryBytes = 200;
// The same for any other element of a result, such as a lease or a name, with its share of the vector that holds it.
inline constexpr std::uint64_t kElementMemoryBytes = 64;
// What a session counts for a KeyValue. This is part of the command format.
inline constexpr std::uint64_t kResultKeyValueBytes = 96;

// An amount of work. A unit is about the time that it takes to visit one key.
struct Effort {
  std::uint64_t items = 0;  // keys, changes, entries and reads: a task can pause after each
  std::uint64_t units = 0;  // the cost of the items and of indivisible work

  Effort& operator+=(const Effort& other) {
    items += other.items;
    units += other.units;
    return *this;
  }
};

class Work {
 public:
  struct Limits {
    std::uint64_t slice = kUnlimited;        // units until the first pause
    std::uint64_t load_bytes = kUnlimited;   // approximate size of one load
    std::uint64_t large_bytes = kUnlimited;  // Reserve() pauses at or above this size
  };
  enum class State : std::uint8_t { kRunning, kOutOfTime, kLoading, kReserving };

  class [[nodiscard]] Suspension {
   public:
    Suspension(Work* work, State state) : work_(work), state_(state) {}
    bool await_ready() const { return state_ == State::kRunning; }
    void await_suspend(std::coroutine_handle<> task) {
      work_->paused_ = task;
      work_->state_ = state_;
    }
    void await_resume() const {}

   private:
    Work* work_;
    State state_;
  };

  // Never pauses while all values are in memory.
  explicit Work(const History& history) : history_(history) {}
  // The task reads at `revision`; 0 means the current one. That revision must not be compacted while the task runs.
  Work(const History& history, Revision revision, const Limits& limits)
      : history_(history), revision_(revision), limits_(limits), slice_(limits.slice) {}
  Work(const Work&) = delete;
  Work& operator=(const Work&) = delete;

  // ---- For the task

  Revision revision() const { return revision_; }

  void CountItem() { effort_ += {1, 1}; }
  void Spend(std::uint64_t units) { effort_.units += units; }
  // Counts the cost of copying, hashing or comparing `bytes`.
  void SpendBytes(std::uint64_t bytes) { Spend(bytes / 512); }
  bool is_out_of_time() const { return effort_.units >= slice_; }
  Suspension Pause() { return {this, is_out_of_time() ? State::kOutOfTime : State::kRunning}; }

  // Sets `*to` to the version's value: immediately if it is cached, and otherwise by the end of Load(). `*to` must not
  // move until then. With a null `to`, the value is only cached.
  void FetchValue(const Version& version, Bytes* to);
  // Like FetchValue(), for a whole KeyValue.
  void Fill(const Version& version, KeyValue* to, bool with_value = true);
  Suspension Load() { return {this, missing_.empty() ? State::kRunning : State::kLoading}; }
  std::uint64_t missing_bytes() const { return missing_bytes_; }
  std::uint64_t load_bytes() const { return limits_.load_bytes; }

  // These account for the keys and values that the task holds, or is about to hold.
  void Hold(std::uint64_t bytes) { bytes_ += bytes; }
  void Release(std::uint64_t bytes) { bytes_ -= bytes; }
  // `key_values` is the number of KeyValue objects that the bytes will be in.
  Suspension Reserve(std::uint64_t bytes, std::uint64_t key_values = 0) {
    Hold(bytes);
    return ReserveMemory(key_values * kKeyValueMemoryBytes);
  }
  // Reserves memory that holds no keys or values. It does not count against the size of a response.
  Suspension ReserveMemory(std::uint64_t bytes) {
    other_bytes_ += bytes;
    return {this, memory_bytes() >= limits_.large_bytes ? State::kReserving : State::kRunning};
  }

  // Limits the keys and values of a result, counted as a session counts them. Beyond the limit, Fill() does nothing, and
  // the result must be discarded.
  void SetResultBytesMax(std::uint64_t bytes) { result_bytes_left_ = bytes; }
  // Returns whether the result can take this much more. If not, it is incomplete.
  bool MayAddToResult(std::uint64_t bytes, std::uint64_t key_values) {
    is_result_complete_ =
        is_result_complete_ && bytes + key_values * kResultKeyValueBytes <= result_bytes_left_;
    return is_result_complete_;
  }
  bool is_result_complete() const { return is_result_complete_; }

  // ---- For its owner

  State state() const { return state_; }
  std::uint64_t bytes() const { return bytes_; }
  // All that the task has reserved. A KeyValue takes its object, its two allocations and its entry in missing_.
  std::uint64_t memory_bytes() const { return bytes_ + other_bytes_; }
  // Returns the work done since the last call.
  Effort TakeEffort() { return std::exchange(effort_, {}); }
  // Runs the task until TakeEffort() would return `slice` units. REQUIRES: it has paused; !is_loading().
  void Resume(std::uint64_t slice);

  bool is_loading() const { return state_ == State::kLoading && !missing_.empty(); }
  // Returns the row IDs of the next load, ascending; empty if all values have been requested.
  std::vector<std::uint64_t> TakeMissing();
  // Delivers loaded values or frames. Returns false if one was not found; TakeMissing() will return its row again.
  bool Loaded(std::span<const std::uint64_t> rows, std::span<const Bytes> values);

 private:
  struct Missing {
    const Version* version = nullptr;  // valid while History::moves() is `moves`
    std::uint64_t moves = 0;
    std::size_t bytes = 0;
    Bytes* to = nullptr;
  };

  const History& history_;
  Revision revision_;
  Limits limits_;
  std::uint64_t slice_ = kUnlimited;
  Effort effort_;
  std::uint64_t bytes_ = 0;
  std::uint64_t other_bytes_ = 0;
  std::uint64_t result_bytes_left_ = kUnlimited;
  bool is_result_complete_ = true;
  State state_ = State::kRunning;
  std::coroutine_handle<> paused_;

  // Sorted by row ID, so that each block of state.db is read once.
  absl::btree_multimap<std::uint64_t, Missing> missing_;
  std::uint64_t missing_bytes_ = 0;
  std::uint64_t last_taken_ = 0;  // the last row ID requested
  std::size_t loads_in_flight_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_WORK_H_
