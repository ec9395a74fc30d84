// lockstep-sim: the simulator of the store itself, which can also serve external programs.

#include "sim/cli/commands.h"
#include "sim/shell/control.h"
#include "sim/shell/serve.h"

int main(int argc, char** argv) {
  namespace sim = lockstep::sim;
  const sim::ShellCommands shell{sim::PlanOf, sim::Serve, sim::HuntCommand, sim::CallControlPort};
  return sim::RunProgram(argc, argv, nullptr, &shell);
}
