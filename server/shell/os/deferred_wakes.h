// Batches wake-ups of other threads. A thread that is woken for the first item of a batch would handle only that item,
// and sleep again before the second arrives.

#ifndef LOCKSTEP_SERVER_SHELL_OS_DEFERRED_WAKES_H_
#define LOCKSTEP_SERVER_SHELL_OS_DEFERRED_WAKES_H_

#include <sys/eventfd.h>

#include <utility>

#include "absl/container/inlined_vector.h"

namespace lockstep::server {

// While an instance exists, Wake() calls on its thread are deferred to its destructor. Meanwhile the thread must not
// wait for a thread that it wakes.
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

  // Signals the eventfd `event`, which must stay open until the signal is sent.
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
