// Observes which lines a run executes, without an instrumented build.
//
// A breakpoint is an invalid instruction. The signal handler restores the original one, so each breakpoint costs a run
// at most one signal, and the run is otherwise the same.

#ifndef LOCKSTEP_SIM_HUNT_BREAKPOINTS_H_
#define LOCKSTEP_SIM_HUNT_BREAKPOINTS_H_

#include <vector>

#include "sim/hunt/changed_code.h"

namespace lockstep::sim {

// Makes the lines' code writable, here and in processes forked later. Throws std::runtime_error if the system refuses,
// or is not x86-64.
void PrepareBreakpoints(const std::vector<ChangedLine>& lines);

// Sets a breakpoint at each instruction. REQUIRES: PrepareBreakpoints(lines) was called, and no other thread runs.
void SetBreakpoints(const std::vector<ChangedLine>& lines);

// Whether this process has executed the line since SetBreakpoints().
bool WasReached(const ChangedLine& line);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_BREAKPOINTS_H_
