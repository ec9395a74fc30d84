// The main function of a node's process: flags, signals, the log and the exit code.

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_DAEMON_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_DAEMON_H_

#include "core/state_machine.h"

namespace lockstep::server {

// Under the name etcd, the program takes etcd's flags. `state_machine` may be null.
// Returns an ExitCode if no node is started; otherwise it ends the process. REQUIRES: no other thread runs.
int RunDaemon(int argc, char** argv, const StateMachineType* state_machine);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_DAEMON_H_
