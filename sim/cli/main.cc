// lockstep-sim: the simulator of the store itself. A full build uses sim/shell/main.cc instead.

#include "sim/cli/commands.h"

int main(int argc, char** argv) { return lockstep::sim::RunProgram(argc, argv, nullptr); }
