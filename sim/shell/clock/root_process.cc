#include "sim/shell/clock/root_process.h"

#include <fcntl.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <stdexcept>

#include "sim/shell/clock/system_calls.h"
#include "sim/shell/clock/tracee.h"
#include "sim/shell/os/process_image.h"

namespace lockstep::sim {
namespace {

constexpr int kPtraceOptions = PTRACE_O_TRACESECCOMP | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK |
                               PTRACE_O_TRACEVFORK | PTRACE_O_TRACEEXEC | PTRACE_O_TRACESYSGOOD |
                               PTRACE_O_EXITKILL;

void ArrangeDescriptors(const TraceOptions& options) {
  const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
  CheckSystemCall(dup2(null, STDIN_FILENO) >= 0 &&
                      (!options.discards_output ||
                       (dup2(null, STDOUT_FILENO) >= 0 && dup2(null, STDERR_FILENO) >= 0)) &&
                      dup2(options.channel, kTraceChannel) >= 0 &&
                      fcntl(kTraceChannel, F_SETFD, 0) == 0,
                  "dup2");
  closefrom(kTraceChannel + 1);
}

[[noreturn]] void BecomeRoot(const TraceOptions& options, const Descriptor& gate) {
  try {
    if (char byte = 0; read(gate.get(), &byte, 1) != 1) {
      _exit(EPIPE);
    }
    ArrangeDescriptors(options);
    std::signal(SIGINT, SIG_DFL);
    if (options.schedule.has_value()) {
      CheckSystemCall(personality(ADDR_NO_RANDOMIZE) >= 0, "personality");
      unsetenv("TMPDIR");
    }
    const std::vector<char*> arguments = ArgumentVector(options.program);
    InstallFilter(options.schedule.has_value());
    CheckSystemCall(prctl(PR_SET_TSC, PR_TSC_SIGSEGV) == 0, "prctl");
    execv("/proc/self/exe", arguments.data());  // a build may have replaced the file at its path
    _exit(errno);
  } catch (const std::system_error& error) {
    _exit(error.code().value());
  }
}

}  // namespace

pid_t StartRoot(const TraceOptions& options) {
  std::error_code ignored;
  if (std::filesystem::read_symlink("/proc/self", ignored) != std::to_string(getpid())) {
    throw std::runtime_error("/proc is missing, or belongs to another PID namespace");
  }
  std::array<int, 2> ends{};
  CheckSystemCall(pipe2(ends.data(), O_CLOEXEC) == 0, "pipe");
  const Descriptor gate(ends[0]);
  Descriptor opener(ends[1]);
  const pid_t root = fork();
  CheckSystemCall(root >= 0, "fork");
  if (root == 0) {
    opener = Descriptor();
    BecomeRoot(options, gate);
  }
  try {
    CheckSystemCall(ptrace(PTRACE_SEIZE, root, nullptr, kPtraceOptions) == 0, "ptrace");
    Tracee(root, root).Borrow(gate.get());
  } catch (const std::system_error& error) {
    throw std::runtime_error(
        std::string("this system forbids tracing (") + error.what() +
        "): it needs Linux 5.6, a kernel.yama.ptrace_scope below 2, no other tracer and, in a "
        "container, the capability SYS_PTRACE; or use --clock real");
  }
  CheckSystemCall(write(opener.get(), "", 1) == 1, "write");
  return root;
}

}  // namespace lockstep::sim
