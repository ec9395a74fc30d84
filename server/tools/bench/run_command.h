// `lockstep-bench run`: measures servers that run already.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_RUN_COMMAND_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_RUN_COMMAND_H_

#include "server/tools/bench/options.h"

namespace lockstep::server::bench {

// Measures a running cluster, and prints each result as soon as it is known.
ExitCode Run(const RunCommand& command, bool json);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_RUN_COMMAND_H_
