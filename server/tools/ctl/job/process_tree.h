// The descendants of this process, read from /proc.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROCESS_TREE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROCESS_TREE_H_

#include <sys/types.h>

#include <optional>
#include <vector>

namespace lockstep::server::ctl {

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

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_JOB_PROCESS_TREE_H_
