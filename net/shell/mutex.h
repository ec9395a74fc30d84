// std::mutex and std::condition_variable with the annotations that clang's -Wthread-safety needs. libstdc++ has none,
// and ThreadSanitizer cannot see into Debian's build of absl::Mutex. Deterministic code uses Monitor
// (net/environment.h) instead.

#ifndef LOCKSTEP_NET_SHELL_MUTEX_H_
#define LOCKSTEP_NET_SHELL_MUTEX_H_

#include <pthread.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <ctime>
#include <mutex>
#include <ratio>

#include "absl/base/thread_annotations.h"
#include "core/assert.h"

namespace lockstep::net {

class ABSL_LOCKABLE Mutex {
 public:
  void Lock() ABSL_EXCLUSIVE_LOCK_FUNCTION() { mutex_.lock(); }
  [[nodiscard]] bool TryLock() ABSL_EXCLUSIVE_TRYLOCK_FUNCTION(true) { return mutex_.try_lock(); }
  void Unlock() ABSL_UNLOCK_FUNCTION() { mutex_.unlock(); }

 private:
  friend class CondVar;

  std::mutex mutex_;
};

class ABSL_SCOPED_LOCKABLE MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) ABSL_EXCLUSIVE_LOCK_FUNCTION(mutex) : mutex_(mutex) {
    mutex_.Lock();
  }
  MutexLock(Mutex& mutex, std::adopt_lock_t) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) : mutex_(mutex) {}
  ~MutexLock() ABSL_UNLOCK_FUNCTION() { mutex_.Unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex& mutex_;
};

// Waits may wake spuriously, so callers loop. No wait takes a predicate: the analysis cannot follow a lock into one.
class CondVar {
 public:
  using Clock = std::chrono::steady_clock;

  // Releases `mutex` until a notification.
  void Wait(Mutex& mutex) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    std::unique_lock<std::mutex> lock(mutex.mutex_, std::adopt_lock);
    condition_.wait(lock);
    lock.release();
  }

  // Like Wait(), but returns false once `deadline` has passed. Avoids wait_until(), which waits by the wall clock if
  // libstdc++ was configured for a glibc before 2.30. Setting that clock back would then stall every timer.
  bool WaitUntil(Mutex& mutex, Clock::time_point deadline) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    const auto ns =
        std::chrono::nanoseconds(std::max(deadline, Clock::time_point()).time_since_epoch())
            .count();
    const timespec time = {.tv_sec = ns / std::nano::den, .tv_nsec = ns % std::nano::den};
    const int error = pthread_cond_clockwait(condition_.native_handle(),
                                             mutex.mutex_.native_handle(), CLOCK_MONOTONIC, &time);
    CORE_ASSERT(error == 0 || error == ETIMEDOUT);
    return Clock::now() < deadline;
  }

  void NotifyOne() { condition_.notify_one(); }
  void NotifyAll() { condition_.notify_all(); }

 private:
  std::condition_variable condition_;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_SHELL_MUTEX_H_
