// The one way into a thread: a queue, and a wait that ends by what is put in, by a time or by
// closing. Any number of threads may put, one thread takes.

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

// Items are taken all at once, in the order in which they were put: who takes them makes one batch
// of what has gathered. Has no bound of its own; who lets things in from outside keeps one.
template <class Item>
class Mailbox {
 public:
  using Clock = std::chrono::steady_clock;

  // False, and `item` is left as it was, if the mailbox is closed. Never waits for the taker.
  bool Put(Item&& item) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (closed_) {
        return false;
      }
      items_.push_back(std::move(item));
      if (items_.size() > 1 || has_stand_in_) {
        return true;  // whoever put the first has woken the taker, or the stand-in will
      }
    }
    changed_.notify_one();
    return true;
  }

  // As Put() for each of `items`, which is empty then; all or none.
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

  // Moves all items to `taken`, after waiting for one until `deadline` (nullopt: for ever). Leaves
  // `taken` empty if the time came first. False once the mailbox is closed and empty.
  // REQUIRES: taken->empty().
  bool TakeAll(std::optional<Clock::time_point> deadline, std::vector<Item>* taken) {
    std::unique_lock<std::mutex> lock(mutex_);
    const auto ready = [this] { return !has_stand_in_ && MustWake(); };
    waits_until_ = deadline.value_or(Clock::time_point::max());
    if (deadline) {
      changed_.wait_until(lock, *deadline, ready);
    } else {
      changed_.wait(lock, ready);
    }
    if (has_stand_in_) {  // the time has come meanwhile
      is_roused_ = true;
      changed_.wait(lock, ready);
    }
    waits_until_.reset();
    is_roused_ = false;
    items_.swap(*taken);
    return !closed_ || !taken->empty();
  }

  // Lets the caller do the taker's work in its place, which spares waking it. False unless the taker
  // waits in TakeAll() with nothing to take. If true, the taker stays there until EndInline(), and
  // each of the two sees all that the other has written.
  [[nodiscard]] bool TryRunInline() {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!waits_until_ || has_stand_in_ || MustWake()) {
      return false;
    }
    has_stand_in_ = true;
    return true;
  }

  // Ends what TryRunInline() began. If the taker would wait beyond `deadline`, its wait ends now.
  void EndInline(std::optional<Clock::time_point> deadline) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      has_stand_in_ = false;
      is_roused_ = is_roused_ || (deadline && deadline < waits_until_);
      if (!MustWake()) {
        return;
      }
    }
    changed_.notify_one();
  }

  // Lets no more in. What is there can still be taken.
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
  bool MustWake() const { return closed_ || is_roused_ || !items_.empty(); }

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Item> items_;
  bool closed_ = false;
  std::optional<Clock::time_point> waits_until_;  // while the taker is in TakeAll()
  bool has_stand_in_ = false;
  bool is_roused_ = false;  // the taker's wait is to end, even without an item
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_MAILBOX_H_
