// Turns the exit of the user's command into an exit code and the text of a failure.

#ifndef LOCKSTEP_SIM_SHELL_COMMAND_VERDICT_H_
#define LOCKSTEP_SIM_SHELL_COMMAND_VERDICT_H_

#include <optional>
#include <string>

#include "core/types.h"
#include "sim/shell/supervisor.h"

namespace lockstep::sim {

inline constexpr int kExitTimedOut = 124;  // as in timeout(1)

// The beginning of the failure of such a run.
inline constexpr char kTimedOut[] = "the command timed out";

struct CommandVerdict {
  int exit_code = 0;    // as a shell reports it, or kExitTimedOut
  std::string failure;  // with the end of the output; empty if the command has passed
};

// `timeout` is the one that stops the command, or nullopt after an interrupt.
CommandVerdict VerdictOf(const CommandExit& exit, const std::string& program,
                         std::optional<Duration> timeout, const std::string& output);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_COMMAND_VERDICT_H_
