// lockstep-sim: the simulator of the store itself. Unless built with --core-only, it also serves external programs.

#include "sim/cli/commands.h"

#ifndef LOCKSTEP_CORE_ONLY
#include "sim/shell/clocked_run.h"
#include "sim/shell/control.h"
#include "sim/shell/serve.h"
#include "sim/shell/stand_in.h"
#include "sim/shell/stdin_guard.h"
#endif

int main(int argc, char** argv) {
  namespace sim = lockstep::sim;
#ifdef LOCKSTEP_CORE_ONLY
  return sim::RunProgram(argc, argv, nullptr);
#else
  const sim::ShellCommands shell{sim::GivenPlan,       sim::Serve,     sim::HuntCommand,
                                 sim::CallControlPort, sim::RunAsEtcd, sim::RunTraced,
                                 sim::StopWithStdin};
  return sim::RunProgram(argc, argv, nullptr, &shell);
#endif
}
