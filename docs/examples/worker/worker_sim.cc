// The worker's simulator, with the commands run, hunt and shrink.

#include "sim/simulator.h"
#include "workload.h"

int main(int argc, char** argv) { return sim::SimulatorMain(argc, argv, WorkerApplication()); }
