// lockstep-sim: the simulator of the store itself.

#include "sim/cli/commands.h"

int main(int argc, char** argv) { return lockstep::sim::RunProgram(argc, argv, nullptr); }
