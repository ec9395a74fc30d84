// Carries out the faults that act on a process of the command: pause-client and kill-client.

#ifndef LOCKSTEP_SIM_SHELL_COMMAND_FAULTS_H_
#define LOCKSTEP_SIM_SHELL_COMMAND_FAULTS_H_

#include <cstddef>
#include <map>
#include <vector>

#include "server/shell/os/descendants.h"
#include "sim/plan/fault.h"
#include "sim/shell/child.h"

namespace lockstep::sim {

inline bool ActsOnProcess(FaultKind kind) {
  return kind == FaultKind::kPauseClient || kind == FaultKind::kKillClient;
}

class CommandFaults {
 public:
  // REQUIRES: `child` outlives this.
  explicit CommandFaults(const Child& child) : child_(child) {}

  // `processes` have the connection of the fault's request, parents first. REQUIRES: there is one.
  void Begin(FaultKind kind, std::size_t fault, std::vector<server::ProcessEntry> processes);
  void End(std::size_t fault);
  void EndAll();

 private:
  struct Active {
    FaultKind kind;
    std::vector<server::ProcessEntry> processes;
  };

  const Child& child_;
  std::map<std::size_t, Active> active_;  // by fault
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_COMMAND_FAULTS_H_
