// Finds and signals the descendants of this process, through proc(5).

#ifndef LOCKSTEP_SERVER_SHELL_OS_DESCENDANTS_H_
#define LOCKSTEP_SERVER_SHELL_OS_DESCENDANTS_H_

#include <sys/types.h>

#include <optional>
#include <vector>

namespace lockstep::server {

// IDs are those of /proc, which may belong to an outer PID namespace.
struct ProcessEntry {
  pid_t id = 0;
  pid_t parent = 0;
  pid_t session = 0;
  bool zombie = false;
};

// Returns nullopt if /proc is not mounted.
std::optional<ProcessEntry> ThisProcess();

// Parents come before their children. `except` and their descendants are left out.
std::vector<ProcessEntry> Descendants(const std::vector<ProcessEntry>& except = {});

// Skips processes that have exited or that this user may not signal.
void SignalProcesses(const std::vector<ProcessEntry>& processes, int signal);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_DESCENDANTS_H_
