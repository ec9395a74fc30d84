// The process between the simulator and the user's command. It ends all of the command's descendants when the command
// exits, when asked to, and when the simulator dies.

#ifndef LOCKSTEP_SIM_SHELL_SUPERVISOR_H_
#define LOCKSTEP_SIM_SHELL_SUPERVISOR_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/shell/os/descendants.h"

namespace lockstep::sim {

// Changes of the environment. A variable without a value is removed.
using Environment = std::map<std::string, std::optional<std::string>>;

// What the simulator sends. The end of its messages stops the command.
struct SupervisorOrder {
  enum class Kind : std::uint8_t { kStart, kKill, kRestart };
  Kind kind = Kind::kStart;
  server::ProcessEntry process = {};  // to kill, or that was killed
};

// What the supervisor sends once the command and all its descendants have ended.
struct CommandExit {
  int status = 0;            // as from waitpid()
  int restarted_status = 0;  // of a restarted descendant that has failed before the command's exit
  int exec_error = 0;        // the errno if the command or a killed process could not be started
  int leftovers = 0;         // descendants that were still running
  bool was_stopped = false;  // by the simulator
};

// Runs in a forked process. `socket` carries the messages. `outputs` become the command's standard output and error, and
// it then reads nothing; with -1, it inherits all three.
[[noreturn]] void Supervise(const std::vector<std::string>& command, const Environment& environment,
                            int socket, std::array<int, 2> outputs);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_SUPERVISOR_H_
