// Finds the process at the program's end of a connection, through proc(5).

#ifndef LOCKSTEP_SIM_SHELL_CLIENT_PROCESS_H_
#define LOCKSTEP_SIM_SHELL_CLIENT_PROCESS_H_

#include <cstdint>
#include <vector>

#include "server/shell/os/descendants.h"

namespace lockstep::sim {

// Returns the descendants of this process that have a TCP connection from `client_port` to `server_port`.
std::vector<server::ProcessEntry> ProcessesWithConnection(std::uint16_t client_port,
                                                          std::uint16_t server_port);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLIENT_PROCESS_H_
