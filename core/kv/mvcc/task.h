// The result of a function that may pause (core/kv/mvcc/work.h): a C++20 coroutine that starts eagerly.
//
// GCC 12 miscompiles `co_await` in conditions, and beside temporaries that have destructors. So each stands alone in
// its statement or initializes a variable, and its arguments are named.

#ifndef LOCKSTEP_CORE_KV_MVCC_TASK_H_
#define LOCKSTEP_CORE_KV_MVCC_TASK_H_

#include <coroutine>
#include <exception>
#include <optional>
#include <utility>

#include "core/assert.h"

namespace lockstep::kv {

struct Done {};

// Destroying a paused task cancels it. Its reference arguments must stay valid for as long as it may be resumed.
template <class T = Done>
class [[nodiscard]] Task {
 public:
  struct promise_type;
  using Handle = std::coroutine_handle<promise_type>;

  struct ReturnToCaller : std::suspend_always {
    std::coroutine_handle<> await_suspend(Handle task) noexcept { return task.promise().caller; }
  };
  struct promise_type {
    Task get_return_object() { return Task(Handle::from_promise(*this)); }
    std::suspend_never initial_suspend() noexcept { return {}; }
    ReturnToCaller final_suspend() noexcept { return {}; }
    void return_value(T result) { value.emplace(std::move(result)); }
    void unhandled_exception() { failure = std::current_exception(); }

    std::optional<T> value;
    std::exception_ptr failure;
    std::coroutine_handle<> caller = std::noop_coroutine();
  };

  Task() = default;  // to be assigned to before use
  // Implicit: a function that need not pause returns its result, and allocates no coroutine.
  Task(T result) : ready_(std::move(result)) {}  // NOLINT(google-explicit-constructor)
  Task(Task&& other) noexcept
      : handle_(std::exchange(other.handle_, nullptr)), ready_(std::move(other.ready_)) {}
  Task& operator=(Task&& other) noexcept {
    std::swap(handle_, other.handle_);
    ready_ = std::move(other.ready_);
    return *this;
  }
  Task(const Task&) = delete;
  Task& operator=(const Task&) = delete;
  ~Task() {
    if (handle_) handle_.destroy();
  }

  bool is_done() const { return !handle_ || handle_.done(); }
  // REQUIRES: is_done().
  T Take() {
    CORE_ASSERT(is_done());
    if (handle_ && handle_.promise().failure) std::rethrow_exception(handle_.promise().failure);
    std::optional<T>& result = handle_ ? handle_.promise().value : ready_;
    CORE_ASSERT(result.has_value());
    return *std::move(result);
  }

  bool await_ready() const { return is_done(); }
  void await_suspend(std::coroutine_handle<> caller) { handle_.promise().caller = caller; }
  T await_resume() { return Take(); }

 private:
  explicit Task(Handle handle) : handle_(handle) {}

  Handle handle_;
  std::optional<T> ready_;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_TASK_H_
