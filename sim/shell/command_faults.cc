#include "sim/shell/command_faults.h"

#include <csignal>
#include <utility>

namespace lockstep::sim {

void CommandFaults::Begin(FaultKind kind, std::size_t fault,
                          std::vector<server::ProcessEntry> processes) {
  if (kind == FaultKind::kKillClient) {
    child_.Kill(processes.front());
  } else {
    server::SignalProcesses(processes, SIGSTOP);
  }
  active_.emplace(fault, Active{kind, std::move(processes)});
}

void CommandFaults::End(std::size_t fault) {
  if (const auto ended = active_.extract(fault); !ended) {
    return;
  } else if (ended.mapped().kind == FaultKind::kKillClient) {
    child_.Restart(ended.mapped().processes.front());
  } else {
    server::SignalProcesses(ended.mapped().processes, SIGCONT);
  }
}

void CommandFaults::EndAll() {
  while (!active_.empty()) {
    End(active_.begin()->first);
  }
}

}  // namespace lockstep::sim
