// Network namespaces, in which parallel runs can use the same ports.

#ifndef LOCKSTEP_SIM_SHELL_OS_PRIVATE_NETWORK_H_
#define LOCKSTEP_SIM_SHELL_OS_PRIVATE_NETWORK_H_

namespace lockstep::sim {

// Moves this process into a new network that has only a loopback interface. Without the privilege for that, it first
// creates a user namespace, in which it keeps its IDs. Throws std::system_error.
// REQUIRES, for both: this process has one thread.
void EnterPrivateNetwork();

// Tries EnterPrivateNetwork() in a child process.
bool CanEnterPrivateNetwork();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_OS_PRIVATE_NETWORK_H_
