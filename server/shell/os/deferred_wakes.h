// Wakes a thread once for many things. A thread that is woken for the first of them takes only that,
// and sleeps again before the second one is there.

#ifndef LOCKSTEP_SERVER_SHELL_OS_DEFERRED_WAKES_H_
#define LOCKSTEP_SERVER_SHELL_OS_DEFERRED_WAKES_H_

#include <sys/eventfd.h>

#include <utility>

#include "absl/container/inlined_vector.h"

namespace lockstep::server {

// While one lives, the calls of Wake() on its thread take effect at its end. The thread must not wait
// meanwhile for those whom it wakes.
class DeferredWakes {
 public:
  DeferredWakes() : outer_(std::exchange(innermost_, this)) {}
  ~DeferredWakes() {
    innermost_ = outer_;
    for (const int event : events_) {
      Wake(event);
    }
  }
  DeferredWakes(const DeferredWakes&) = delete;
  DeferredWakes& operator=(const DeferredWakes&) = delete;

  // Signals `event`, an eventfd, which must stay open until that is done.
  static void Wake(int event) {
    if (innermost_ == nullptr) {
      eventfd_write(event, 1);
    } else {
      innermost_->events_.push_back(event);
    }
  }

 private:
  static inline thread_local DeferredWakes* innermost_ = nullptr;

  DeferredWakes* const outer_;
  absl::InlinedVector<int, 2> events_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_DEFERRED_WAKES_H_
