// A node that runs a state machine of your own beside the key-value store (docs/develop/library.md).

#ifndef LOCKSTEP_SERVER_NODE_MAIN_H_
#define LOCKSTEP_SERVER_NODE_MAIN_H_

#include "core/state_machine.h"

namespace lockstep::server {

// The body of main(). The program has the flags, signals and exit codes of lockstepd. With `recover` as its first
// argument it is `lockstepctl recover`, which needs the state machine to apply the log.
// REQUIRES: the program has started no thread.
int NodeMain(int argc, char** argv, const StateMachineType& state_machine);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MAIN_H_
