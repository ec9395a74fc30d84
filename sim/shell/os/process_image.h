// What it takes to start a process: from a command line, or as a running process was started.

#ifndef LOCKSTEP_SIM_SHELL_OS_PROCESS_IMAGE_H_
#define LOCKSTEP_SIM_SHELL_OS_PROCESS_IMAGE_H_

#include <sys/types.h>

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

struct ProcessImage {
  // Finds the program in PATH. The process inherits everything else.
  static ProcessImage OfCommand(const std::vector<std::string>& command);
  // `id` is as in /proc. Returns nullopt if the process is gone.
  static std::optional<ProcessImage> OfProcess(pid_t id);

  // Starts a child in the process group `group`, with no signal blocked. Returns an errno.
  int Spawn(pid_t group, pid_t* process) const;

  std::string program;
  std::vector<std::string> arguments;
  std::vector<std::string> environment;
  std::string directory = {};         // empty: inherited
  std::array<Descriptor, 2> outputs;  // standard output and error; inherited if closed
};

// Returns pointers to `words`, and a null pointer, as execve() takes them.
std::vector<char*> ArgumentVector(const std::vector<std::string>& words);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_OS_PROCESS_IMAGE_H_
