// The command line of lockstep-sim, and of the simulators of applications.

#ifndef LOCKSTEP_SIM_CLI_PROGRAM_H_
#define LOCKSTEP_SIM_CLI_PROGRAM_H_

#include "sim/application.h"

namespace lockstep::sim {

// `application` is null for lockstep-sim. Returns an ExitCode (sim/hunt/hunt.h).
int RunProgram(int argc, char** argv, const Application* application);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLI_PROGRAM_H_
