#include "sim/shell/command_verdict.h"

#include <sys/wait.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "sim/hunt/stopwatch.h"
#include "sim/shell/test_output.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {

CommandVerdict VerdictOf(const CommandExit& exit, const std::string& program,
                         std::optional<Duration> timeout, const std::string& output) {
  const auto failed = [&](int code, const std::string& text) {
    return CommandVerdict{code,
                          WithOutput(text, output, WIFEXITED(exit.status) && !exit.was_stopped)};
  };
  if (exit.exec_error != 0) {
    return failed(
        exit.exec_error == ENOENT ? 127 : 126,
        absl::StrCat("cannot run ", Printable(program), ": ", std::strerror(exit.exec_error)));
  }
  if (exit.was_stopped && timeout.has_value()) {
    return failed(kExitTimedOut, absl::StrFormat("%s after %g s", kTimedOut, InSeconds(*timeout)));
  }
  // No process of the command is the parent of one that has been restarted, so none can notice its failure.
  const bool restarted_failed = exit.status == 0 && exit.restarted_status != 0;
  const int status = restarted_failed ? exit.restarted_status : exit.status;
  const char* const who =
      restarted_failed ? "a process that kill-client had restarted" : "the command";
  if (WIFSIGNALED(status)) {
    return failed(128 + WTERMSIG(status),
                  absl::StrCat(who, " was ended by a signal: ", strsignal(WTERMSIG(status))));
  }
  const int code = WEXITSTATUS(status);
  return code == 0 ? CommandVerdict() : failed(code, absl::StrCat(who, " exited with code ", code));
}

}  // namespace lockstep::sim
