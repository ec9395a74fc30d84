// Runs a user's program as a child process, without a shell.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROGRAM_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROGRAM_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace lockstep::server::ctl {

// A shell's exit statuses for a program that is missing or cannot be executed.
inline constexpr int kProgramNotFound = 127;
inline constexpr int kProgramNotRun = 126;

// Returns the exit status in a result of waitpid(), or 128 plus the signal that killed the process.
int ShellStatus(int wait_status);

class Program {
 public:
  using Variables = std::vector<std::pair<std::string, std::string>>;

  // Starts `command`: a program, searched in PATH, and its arguments. It inherits the environment plus `extra`, except
  // variables that are too long or contain a zero byte. `input`, if set, replaces its standard input. Returns NotFound
  // if the program does not exist, and Unavailable for other failures.
  static absl::StatusOr<Program> Start(const std::vector<std::string>& command,
                                       const Variables& extra,
                                       const std::optional<std::string>& input);

  pid_t pid() const { return pid_; }
  // Waits for the program to exit, and returns its ShellStatus(). Call it only once.
  int Wait() const;

 private:
  explicit Program(pid_t pid) : pid_(pid) {}

  const pid_t pid_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROGRAM_H_
