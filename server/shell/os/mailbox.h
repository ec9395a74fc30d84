// A blocking queue with many producers and one consumer.

#ifndef LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_
#define LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <iterator>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace lockstep::server {

// The consumer takes all items as one batch, in FIFO order. The queue is unbounded: producers of external input must
// enforce their own limit.
template <class Item>
class Mailbox {
 public:
  using Clock = std::chrono::steady_clock;

  // Never waits for the consumer. Returns false, leaving `item` intact, if the mailbox is closed.
  bool Put(Item&& item) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (closed_) {
        return false;
      }
      items_.push_back(std::move(item));
      if (items_.size() > 1 || runs_inline_) {
        return true;  // the first Put() has woken the consumer, or EndInline() will
      }
    }
    changed_.notify_one();
    return true;
  }

  // Like Put() for all of `items`, atomically. Empties `items` on success.
  bool PutAll(std::vector<Item>* items) {
    bool first = false;
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (closed_) {
        return false;
      }
      first = items_.empty();
      if (first) {
        items_.swap(*items);
      } else {
        items_.insert(items_.end(), std::make_move_iterator(items->begin()),
                      std::make_move_iterator(items->end()));
        items->clear();
      }
    }
    if (first) {
      changed_.notify_one();
    }
    return true;
  }

  // Waits for an item until `deadline` (nullopt: forever), and moves all items to `taken`, which stays empty on
  // timeout. Returns false once the mailbox is closed and empty.
  // REQUIRES: taken->empty().
  bool TakeAll(std::optional<Clock::time_point> deadline, std::vector<Item>* taken) {
    std::unique_lock<std::mutex> lock(mutex_);
    const auto ready = [this] { return !runs_inline_ && MustWake(); };
    waits_until_ = deadline.value_or(Clock::time_point::max());
    if (deadline) {
      changed_.wait_until(lock, *deadline, ready);
    } else {
      changed_.wait(lock, ready);
    }
    if (runs_inline_) {  // the deadline passed during an inline run
      wake_requested_ = true;
      changed_.wait(lock, ready);
    }
    waits_until_.reset();
    wake_requested_ = false;
    items_.swap(*taken);
    return !closed_ || !taken->empty();
  }

  // Lets the caller do the consumer's work, which saves a wake-up. Succeeds only if the consumer is idle in TakeAll().
  // The consumer then stays there until EndInline(), and each thread sees the other's writes.
  [[nodiscard]] bool TryRunInline() {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!waits_until_ || runs_inline_ || MustWake()) {
      return false;
    }
    runs_inline_ = true;
    return true;
  }

  // Ends an inline run. Wakes the consumer if it would otherwise sleep past `deadline`.
  void EndInline(std::optional<Clock::time_point> deadline) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      runs_inline_ = false;
      wake_requested_ = wake_requested_ || (deadline && deadline < waits_until_);
      if (!MustWake()) {
        return;
      }
    }
    changed_.notify_one();
  }

  // Rejects further items. Queued items can still be taken.
  void Close() {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      closed_ = true;
    }
    changed_.notify_all();
  }

  std::size_t size() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return items_.size();
  }

 private:
  bool MustWake() const { return closed_ || wake_requested_ || !items_.empty(); }

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Item> items_;
  bool closed_ = false;
  std::optional<Clock::time_point> waits_until_;  // set while the consumer is in TakeAll()
  bool runs_inline_ = false;
  bool wake_requested_ = false;  // ends the consumer's wait even without an item
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_
