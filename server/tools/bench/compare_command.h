// `lockstep-bench compare`: starts two clusters and measures them in turns.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_COMPARE_COMMAND_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_COMPARE_COMMAND_H_

#include "server/tools/bench/options.h"

namespace lockstep::server::bench {

// Writes to standard output what it measured, and to standard error how far it is and what fails.
// Whatever happens, the nodes are stopped and their folder is removed.
ExitCode Compare(const CompareCommand& command, bool json);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_COMPARE_COMMAND_H_
