// A function with a stack of its own, which runs only between Resume() and its next Yield().

#ifndef LOCKSTEP_SIM_BASE_COROUTINE_H_
#define LOCKSTEP_SIM_BASE_COROUTINE_H_

#include <ucontext.h>

#include <csetjmp>
#include <cstddef>
#include <exception>
#include <functional>

namespace lockstep::sim {

class Coroutine {
 public:
  explicit Coroutine(std::function<void()> function);
  // REQUIRES: the coroutine has finished, or was never resumed.
  ~Coroutine();
  Coroutine(const Coroutine&) = delete;
  Coroutine& operator=(const Coroutine&) = delete;

  // Runs the function until it yields or returns, and rethrows its exception. REQUIRES: the coroutine is suspended.
  void Resume();
  // Returns from Resume(). REQUIRES: called by the function, outside any exception handler.
  void Yield();

  bool started() const { return stack_ != nullptr; }
  bool finished() const { return finished_; }

 private:
  struct Context {
    ucontext_t full;
    std::jmp_buf registers;
    bool has_registers = false;
  };

  static void Switch(Context* from, Context* to);
  static void Jump(Context* to);
  static void Enter(unsigned high, unsigned low);

  std::function<void()> function_;
  void* stack_ = nullptr;
  Context own_{};
  Context caller_{};
  // For AddressSanitizer.
  const void* caller_stack_ = nullptr;
  std::size_t caller_stack_bytes_ = 0;
  bool finished_ = false;
  std::exception_ptr thrown_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_COROUTINE_H_
