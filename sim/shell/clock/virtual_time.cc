#include "sim/shell/clock/virtual_time.h"

#include <sys/prctl.h>
#include <sys/wait.h>

#include <csignal>
#include <cstdio>
#include <cstring>
#include <sstream>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "sim/shell/clock/isolation.h"
#include "sim/shell/clock/shared_clock.h"
#include "sim/shell/clock/tracer.h"
#include "sim/shell/os/memory_file.h"

namespace lockstep::sim {
namespace {

// Runs `work` in a child process, which dies with this one. Returns its result, and throws what it throws.
TraceResult InChildProcess(const TraceOptions& options, const std::function<TraceResult()>& work) {
  const MemoryFile memory;
  std::fflush(nullptr);
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  const pid_t child = fork();
  CheckSystemCall(child >= 0, "fork");
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    try {
      const TraceResult result = work();
      memory.Write(absl::StrCat(result.status, " ", result.deadlock, "\n", result.absent_server,
                                "\n", result.calls));
      _exit(0);
    } catch (const std::exception& error) {
      memory.Write(error.what());
      _exit(1);
    }
  }
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    if (const int signal = options.interrupt()) {
      kill(child, signal);
    }
  }
  std::istringstream in(memory.Read());
  TraceResult result;
  if (std::string error; status != 0) {
    std::getline(in, error, '\0');
    throw std::runtime_error(
        !error.empty() ? error
        : WIFSIGNALED(status)
            ? absl::StrCat("the tracer was ended by a signal: ", strsignal(WTERMSIG(status)))
            : "the tracer could not report its result");
  }
  (in >> result.status).ignore();
  std::getline(in, result.deadlock);
  std::getline(in, result.absent_server);
  std::getline(in, result.calls, '\0');
  return result;
}

template <class Step>
auto Isolate(const Step& step) {
  try {
    return step();
  } catch (const std::system_error& error) {
    throw std::runtime_error(
        absl::StrCat("--clock exact needs namespaces, which this system forbids (", error.what(),
                     "): allow user namespaces, or use --clock virtual"));
  }
}

}  // namespace

TraceResult RunInVirtualTime(const TraceOptions& options) {
  if (TimeUntilOthersWake().has_value()) {
    throw std::runtime_error(
        "this process already runs in virtual time, which cannot be nested: leave out --clock");
  }
  return InChildProcess(options, [&options] {
    const Descriptor processor = TakeProcessor();
    if (!options.schedule.has_value()) {
      return RunTracer(options);
    }
    Isolate(EnterNamespaces);
    return InChildProcess(options, [&options] {
      const PrivateFiles files = Isolate([&options] { return PrivateFiles(options.program); });
      TraceResult result = RunTracer(options);
      files.KeepNewEntries();
      return result;
    });
  });
}

std::optional<Duration> TimeUntilOthersWake() {
  timespec horizon{};
  timespec now{};
  if (clock_gettime(kHorizonClock, &horizon) != 0 || clock_gettime(CLOCK_MONOTONIC, &now) != 0) {
    return std::nullopt;
  }
  return *ToDuration(std::optional(horizon)) - *ToDuration(std::optional(now));
}

}  // namespace lockstep::sim
