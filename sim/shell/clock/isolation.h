// Hides from a process tree what differs between runs on one machine, and keeps it on one processor.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_ISOLATION_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_ISOLATION_H_

#include <string>
#include <vector>

#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

// Moves this process to the processor with the fewest other tracers. It counts as one until the result is closed.
// There, a thread that wakes does not preempt the one that has woken it. Throws std::system_error, as do the others.
Descriptor TakeProcessor();

// Gives this process a private network, and its next child private process IDs and mounts.
// REQUIRES: this process has one thread.
void EnterNamespaces();

// For that child: its own /proc, and an empty /tmp. That shares with the machine's only the entries which one of `words`,
// the working directory or the environment names.
class PrivateFiles {
 public:
  explicit PrivateFiles(const std::vector<std::string>& words);

  // Copies the named entries that have been created since to the machine's /tmp. Throws std::runtime_error.
  void KeepNewEntries() const;

 private:
  void MountTmp(const std::vector<std::string>& words);
  std::string SharedPath(const std::string& name) const;

  Descriptor shared_tmp_;
  std::vector<std::string> absent_;  // named entries
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_ISOLATION_H_
