#include "sim/base/coroutine.h"

#include <sys/mman.h>

#include <cstdint>
#include <utility>

#include "core/assert.h"

#if defined(__SANITIZE_ADDRESS__)
#define LOCKSTEP_HAS_ASAN
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define LOCKSTEP_HAS_ASAN
#endif
#endif

#ifdef LOCKSTEP_HAS_ASAN
#include <sanitizer/asan_interface.h>
#endif

namespace lockstep::sim {
namespace {

// As a thread's. Only the pages that are touched take memory.
constexpr std::size_t kStackBytes = 8 << 20;
constexpr std::size_t kGuardBytes = 64 << 10;

// AddressSanitizer must be told which stack is in use.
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

// As swapcontext(), of which AddressSanitizer would warn.
[[gnu::noinline]] void SwitchContext(ucontext_t* from, const ucontext_t* to) {
  volatile bool has_left = false;
  getcontext(from);
  if (!has_left) {
    has_left = true;
    setcontext(to);
  }
}

}  // namespace

Coroutine::Coroutine(std::function<void()> function) : function_(std::move(function)) {}

Coroutine::~Coroutine() {
  if (stack_ != nullptr) {
#ifdef LOCKSTEP_HAS_ASAN
    // The first frames never return.
    __asan_unpoison_memory_region(static_cast<char*>(stack_) + kStackBytes - kGuardBytes,
                                  kGuardBytes);
#endif
    munmap(stack_, kStackBytes);
  }
}

void Coroutine::Resume() {
  CORE_ASSERT(!finished_);
  if (stack_ == nullptr) {
    void* const stack = mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE,
                             MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    CORE_ASSERT(stack != MAP_FAILED);
    stack_ = stack;
    madvise(stack_, kStackBytes, MADV_NOHUGEPAGE);
    mprotect(stack_, kGuardBytes, PROT_NONE);
    getcontext(&own_);
    own_.uc_stack = {.ss_sp = stack_, .ss_flags = 0, .ss_size = kStackBytes};
    own_.uc_link = nullptr;
    // makecontext() passes only integers.
    const auto self = static_cast<std::uint64_t>(reinterpret_cast<std::uintptr_t>(this));
    makecontext(&own_, reinterpret_cast<void (*)()>(&Enter), 2, static_cast<unsigned>(self >> 32),
                static_cast<unsigned>(self));
  }
  void* saved = nullptr;
  BeginSwitch(&saved, stack_, kStackBytes);
  SwitchContext(&caller_, &own_);
  EndSwitch(saved, nullptr, nullptr);
  if (thrown_ != nullptr) {
    std::rethrow_exception(std::exchange(thrown_, nullptr));
  }
}

void Coroutine::Yield() {
  void* saved = nullptr;
  BeginSwitch(&saved, caller_stack_, caller_stack_bytes_);
  SwitchContext(&own_, &caller_);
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
  setcontext(&self->caller_);
}

}  // namespace lockstep::sim
