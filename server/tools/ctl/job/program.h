// A program that lockstepctl runs for its user, as he has typed it: no shell reads the words.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROGRAM_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROGRAM_H_

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace lockstep::server::ctl {

// As a shell says that a program is not there, or that it cannot be run.
inline constexpr int kProgramNotFound = 127;
inline constexpr int kProgramNotRun = 126;

// The exit status in a result of waitpid(), or 128 plus the signal that killed the process.
int ShellStatus(int wait_status);

class Program {
 public:
  using Variables = std::vector<std::pair<std::string, std::string>>;

  // `command` is a program, which is looked for in PATH, and its arguments. It has our environment,
  // and `more`: those that no environment can hold (too long, or with a zero byte) are left out. `input`,
  // if given, takes the place of our standard input. NotFound, or Unavailable: it cannot be run.
  static absl::StatusOr<std::unique_ptr<Program>> Start(const std::vector<std::string>& command,
                                                        const Variables& more,
                                                        const std::optional<std::string>& input);

  Program(const Program&) = delete;
  Program& operator=(const Program&) = delete;

  pid_t pid() const { return pid_; }
  // Waits for it to exit, and returns its ShellStatus(). To be called once.
  int Wait();

 private:
  explicit Program(pid_t pid) : pid_(pid) {}

  const pid_t pid_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROGRAM_H_
