// A blocking queue with many producers and one consumer.

#ifndef LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_
#define LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_

#include <chrono>
#include <cstddef>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

#include "net/shell/mutex.h"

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
      const net::MutexLock lock(mutex_);
      if (closed_) {
        return false;
      }
      items_.push_back(std::move(item));
      if (items_.size() > 1 || runs_inline_) {
        return true;  // the first Put() has woken the consumer, or EndInline() will
      }
    }
    changed_.NotifyOne();
    return true;
  }

  // Like Put() for all of `items`, atomically. Empties `items` on success.
  bool PutAll(std::vector<Item>* items) {
    bool must_wake = false;
    {
      const net::MutexLock lock(mutex_);
      if (closed_) {
        return false;
      }
      must_wake = items_.empty() && !runs_inline_;  // see Put()
      if (items_.empty()) {
        items_.swap(*items);
      } else {
        items_.insert(items_.end(), std::make_move_iterator(items->begin()),
                      std::make_move_iterator(items->end()));
        items->clear();
      }
    }
    if (must_wake) {
      changed_.NotifyOne();
    }
    return true;
  }

  // Waits for an item until `deadline` (nullopt: forever), and moves all items to `taken`, which stays empty on
  // timeout. Returns false once the mailbox is closed and empty.
  // REQUIRES: taken->empty().
  bool TakeAll(std::optional<Clock::time_point> deadline, std::vector<Item>* taken) {
    const net::MutexLock lock(mutex_);
    waits_until_ = deadline.value_or(Clock::time_point::max());
    while (runs_inline_ || !MustWake()) {
      if (!deadline) {
        changed_.Wait(mutex_);
      } else if (!changed_.WaitUntil(mutex_, *deadline)) {
        wake_requested_ = true;  // ends the wait now, or after an inline run
        deadline.reset();
      }
    }
    waits_until_.reset();
    wake_requested_ = false;
    items_.swap(*taken);
    return !closed_ || !taken->empty();
  }

  // Lets the caller do the consumer's work, which saves a wake-up. Succeeds only if the consumer is idle in TakeAll().
  // The consumer then stays there until EndInline(), and each thread sees the other's writes.
  [[nodiscard]] bool TryRunInline() {
    const net::MutexLock lock(mutex_);
    if (!waits_until_ || runs_inline_ || MustWake()) {
      return false;
    }
    runs_inline_ = true;
    return true;
  }

  // During an inline run: moves the items that have arrived since to `taken`, if there are any and `accepts(items)`.
  // REQUIRES: taken->empty().
  template <class Predicate>
  [[nodiscard]] bool TakeInline(const Predicate& accepts, std::vector<Item>* taken) {
    const net::MutexLock lock(mutex_);
    if (closed_ || items_.empty() || !accepts(std::as_const(items_))) {
      return false;
    }
    items_.swap(*taken);
    return true;
  }

  // Ends an inline run. Wakes the consumer if it would otherwise sleep past `deadline`.
  void EndInline(std::optional<Clock::time_point> deadline) {
    {
      const net::MutexLock lock(mutex_);
      runs_inline_ = false;
      wake_requested_ = wake_requested_ || (deadline && deadline < waits_until_);
      if (!MustWake()) {
        return;
      }
    }
    changed_.NotifyOne();
  }

  // Rejects further items. Queued items can still be taken.
  void Close() {
    {
      const net::MutexLock lock(mutex_);
      closed_ = true;
    }
    changed_.NotifyAll();
  }

  std::size_t size() const {
    const net::MutexLock lock(mutex_);
    return items_.size();
  }

 private:
  bool MustWake() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return closed_ || wake_requested_ || !items_.empty();
  }

  mutable net::Mutex mutex_;
  net::CondVar changed_;
  std::vector<Item> items_ ABSL_GUARDED_BY(mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  // Set while the consumer is in TakeAll().
  std::optional<Clock::time_point> waits_until_ ABSL_GUARDED_BY(mutex_);
  bool runs_inline_ ABSL_GUARDED_BY(mutex_) = false;
  // Ends the consumer's wait even without an item.
  bool wake_requested_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_
