// `lockstep-bench run`: measures servers that run already.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_RUN_COMMAND_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_RUN_COMMAND_H_

#include "server/tools/bench/options.h"

namespace lockstep::server::bench {

// Writes to standard output what it measures, as it goes, and to standard error what fails.
ExitCode Run(const RunCommand& command, bool json);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_RUN_COMMAND_H_
