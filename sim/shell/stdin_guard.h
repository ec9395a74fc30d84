// Implements --stop-with-stdin, with which a caller that is killed leaves no process behind.

#ifndef LOCKSTEP_SIM_SHELL_STDIN_GUARD_H_
#define LOCKSTEP_SIM_SHELL_STDIN_GUARD_H_

namespace lockstep::sim {

// From now on, this process gets SIGTERM when the pipe that was its standard input is closed or written to. Standard
// input becomes empty. Starts no thread. Throws UsageError.
void StopWithStdin();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_STDIN_GUARD_H_
