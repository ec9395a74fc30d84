#include "sim/shell/crash_trace.h"

#include <execinfo.h>
#include <fcntl.h>
#include <ucontext.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "absl/debugging/symbolize.h"
#include "absl/strings/str_format.h"

namespace lockstep::sim {
namespace {

// The handler must not allocate, and the stack that has failed may be full.
std::array<char, PATH_MAX> trace_path;
std::array<char, 256 << 10> handler_stack;

// After a call through a bad pointer, there is no code from which to unwind. This returns to its caller.
void UndoBadCall(const siginfo_t& info, ucontext_t& context) {
  const auto address = reinterpret_cast<std::uintptr_t>(info.si_addr);
#if defined(__x86_64__)
  greg_t* const registers = context.uc_mcontext.gregs;
  if (address == static_cast<std::uintptr_t>(registers[REG_RIP])) {
    // NOLINTNEXTLINE(performance-no-int-to-ptr)
    registers[REG_RIP] = *reinterpret_cast<const greg_t*>(registers[REG_RSP]);
    registers[REG_RSP] += greg_t{sizeof(greg_t)};
  }
#elif defined(__aarch64__)
  if (address == context.uc_mcontext.pc) {
    context.uc_mcontext.pc = context.uc_mcontext.regs[30];
  }
#endif
}

void PrintTrace(int signal, siginfo_t* info, void* context) {
  const int file = open(trace_path.data(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  std::array<char, 1024> line{};
  const auto print = [&] {
    for (const int descriptor : {file, STDERR_FILENO}) {
      [[maybe_unused]] const ssize_t count =
          write(descriptor, line.data(), std::strlen(line.data()));
    }
  };
  const bool is_of_kernel = info->si_code > 0;
  absl::SNPrintF(line.data(), line.size(),
                 "lockstep-sim: lockstep-sim itself crashed with signal %d, at address %p:\n",
                 signal, is_of_kernel ? info->si_addr : nullptr);
  print();
  if (signal == SIGSEGV && is_of_kernel) {
    UndoBadCall(*info, *static_cast<ucontext_t*>(context));
  }
  std::array<void*, 64> stack{};
  const auto depth = static_cast<std::size_t>(backtrace(stack.data(), std::ssize(stack)));
  for (std::size_t i = 1; i < depth; ++i) {
    std::array<char, 512> name{};
    absl::SNPrintF(line.data(), line.size(), "  %p %s\n", stack[i],
                   absl::Symbolize(stack[i], name.data(), name.size()) ? name.data() : "?");
    print();
  }
  std::raise(signal);  // its default action is back
}

}  // namespace

void TraceCrashes(const std::string& path) {
  trace_path[path.copy(trace_path.data(), trace_path.size() - 1)] = '\0';
  void* frame = nullptr;
  backtrace(&frame, 1);  // its first call loads a library
  if (stack_t stack{}; sigaltstack(nullptr, &stack) == 0 && stack.ss_flags == SS_DISABLE) {
    stack = {.ss_sp = handler_stack.data(), .ss_flags = 0, .ss_size = handler_stack.size()};
    sigaltstack(&stack, nullptr);
  }
  for (const int signal : {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT}) {
    if (struct sigaction action = {};
        sigaction(signal, nullptr, &action) == 0 && action.sa_handler == SIG_DFL) {
      action.sa_sigaction = PrintTrace;
      action.sa_flags = static_cast<int>(SA_SIGINFO | SA_ONSTACK | SA_RESETHAND | SA_NODEFER);
      sigaction(signal, &action, nullptr);
    }
  }
}

}  // namespace lockstep::sim
