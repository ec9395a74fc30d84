// The addresses of a served cluster, and the environment variables that name them.

#ifndef LOCKSTEP_SIM_SHELL_ENDPOINTS_H_
#define LOCKSTEP_SIM_SHELL_ENDPOINTS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/node/base/address.h"
#include "sim/shell/supervisor.h"

namespace lockstep::sim {

// What ETCDCTL_ENDPOINTS holds.
enum class EndpointForm : std::uint8_t { kHosts, kUrls, kNone };

// The members count from 0, and the control port follows them. With a `first_port` of 0, each port is any free one.
server::Address LoopbackAddress(std::uint16_t first_port, std::size_t index);

Environment VariablesOf(const std::vector<server::Address>& members, const server::Address& control,
                        EndpointForm form);

// Prints NAME=VALUE lines to standard output.
void PrintVariables(const Environment& variables);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_ENDPOINTS_H_
