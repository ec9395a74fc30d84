#include "sim/base/coroutine.h"

#include <sys/mman.h>

#include <array>
#include <cstdint>
#include <utility>

#include "core/assert.h"

#if defined(__SANITIZE_ADDRESS__)
#define LOCKSTEP_HAS_ASAN
#elif defined(__SANITIZE_THREAD__)
#define LOCKSTEP_HAS_TSAN
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define LOCKSTEP_HAS_ASAN
#elif __has_feature(thread_sanitizer)
#define LOCKSTEP_HAS_TSAN
#endif
#endif

#ifdef LOCKSTEP_HAS_ASAN
#include <sanitizer/asan_interface.h>
#endif

// With _FORTIFY_SOURCE, the name _longjmp means a variant that aborts at a jump to another stack.
extern "C" [[noreturn]] void UncheckedLongJump(std::jmp_buf registers,
                                               int value) __asm__("_longjmp");

namespace lockstep::sim {
namespace {

// The size of a thread's stack. Only the pages that are touched use memory.
constexpr std::size_t kStackBytes = 8 << 20;
constexpr std::size_t kGuardBytes = 64 << 10;

// Stacks of finished coroutines. A new one costs four system calls and a page fault for each page used.
struct StackPool {
  std::array<void*, 64> stacks{};
  std::size_t size = 0;
};
thread_local StackPool stack_pool;

void* AcquireStack() {
  if (stack_pool.size > 0) {
    return stack_pool.stacks[--stack_pool.size];
  }
  void* const stack = mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
  CORE_ASSERT(stack != MAP_FAILED);
  (void)madvise(stack, kStackBytes, MADV_NOHUGEPAGE);  // fails on kernels without huge pages
  const bool is_guarded = mprotect(stack, kGuardBytes, PROT_NONE) == 0;
  CORE_ASSERT(is_guarded);
  return stack;
}

void ReleaseStack(void* stack) {
  if (stack_pool.size < stack_pool.stacks.size()) {
    stack_pool.stacks[stack_pool.size++] = stack;
  } else {
    munmap(stack, kStackBytes);
  }
}

// AddressSanitizer must know which stack is in use.
void BeginSwitch([[maybe_unused]] void** saved, [[maybe_unused]] const void* stack,
                 [[maybe_unused]] std::size_t bytes) {
#ifdef LOCKSTEP_HAS_ASAN
  __sanitizer_start_switch_fiber(saved, stack, bytes);
#endif
}

void EndSwitch([[maybe_unused]] void* saved, [[maybe_unused]] const void** stack,
               [[maybe_unused]] std::size_t* bytes) {
#ifdef LOCKSTEP_HAS_ASAN
  __sanitizer_finish_switch_fiber(saved, stack, bytes);
#endif
}

}  // namespace

[[gnu::noinline]] void Coroutine::Switch(Context* from, Context* to) {
#if defined(LOCKSTEP_HAS_ASAN) || defined(LOCKSTEP_HAS_TSAN)
  // Sanitizers assume that a long jump stays on its stack, and warn of swapcontext().
  volatile bool has_left = false;
  const bool has_context = getcontext(&from->full) == 0;
  CORE_ASSERT(has_context);
  if (has_left) {
    return;
  }
  has_left = true;
#else
  // Unlike swapcontext(), these make no system call for the signal mask.
  from->has_registers = true;
  if (_setjmp(from->registers) != 0) {
    return;
  }
#endif
  Jump(to);
}

void Coroutine::Jump(Context* to) {
  if (to->has_registers) {
    UncheckedLongJump(to->registers, 1);
  }
  const bool has_switched = setcontext(&to->full) == 0;  // returns only on failure
  CORE_ASSERT(has_switched);
}

Coroutine::Coroutine(std::function<void()> function) : function_(std::move(function)) {}

Coroutine::~Coroutine() {
  if (stack_ != nullptr) {
#ifdef LOCKSTEP_HAS_ASAN
    // The first frames never return.
    __asan_unpoison_memory_region(static_cast<char*>(stack_) + kStackBytes - kGuardBytes,
                                  kGuardBytes);
#endif
    ReleaseStack(stack_);
  }
}

void Coroutine::Resume() {
  CORE_ASSERT(!finished_);
  if (stack_ == nullptr) {
    stack_ = AcquireStack();
    const bool has_context = getcontext(&own_.full) == 0;
    CORE_ASSERT(has_context);
    own_.full.uc_stack = {.ss_sp = stack_, .ss_flags = 0, .ss_size = kStackBytes};
    own_.full.uc_link = nullptr;
    // makecontext() passes only integers.
    const auto self = static_cast<std::uint64_t>(reinterpret_cast<std::uintptr_t>(this));
    makecontext(&own_.full, reinterpret_cast<void (*)()>(&Enter), 2,
                static_cast<unsigned>(self >> 32), static_cast<unsigned>(self));
  }
  void* saved = nullptr;
  BeginSwitch(&saved, stack_, kStackBytes);
  Switch(&caller_, &own_);
  EndSwitch(saved, nullptr, nullptr);
  if (thrown_ != nullptr) {
    std::rethrow_exception(std::exchange(thrown_, nullptr));
  }
}

void Coroutine::Yield() {
  void* saved = nullptr;
  BeginSwitch(&saved, caller_stack_, caller_stack_bytes_);
  Switch(&own_, &caller_);
  EndSwitch(saved, &caller_stack_, &caller_stack_bytes_);
}

void Coroutine::Enter(unsigned high, unsigned low) {
  // NOLINTNEXTLINE(performance-no-int-to-ptr)
  auto* const self =
      reinterpret_cast<Coroutine*>(static_cast<std::uintptr_t>(std::uint64_t{high} << 32 | low));
  EndSwitch(nullptr, &self->caller_stack_, &self->caller_stack_bytes_);
  try {
    const std::function<void()> function = std::move(self->function_);
    function();
  } catch (...) {
    self->thrown_ = std::current_exception();
  }
  self->finished_ = true;
  BeginSwitch(nullptr, self->caller_stack_, self->caller_stack_bytes_);
  Jump(&self->caller_);
}

}  // namespace lockstep::sim
