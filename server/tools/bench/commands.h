// The subcommands of lockstep-bench. They print results to standard output, and progress and errors to standard error.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_COMMANDS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_COMMANDS_H_

#include "server/tools/bench/options.h"

namespace lockstep::server::bench {

// Starts two clusters and measures them alternately. Always stops the nodes and removes their data.
ExitCode Compare(const CompareCommand& command, bool json);

// Measures a running cluster, and prints each result as soon as it is known.
ExitCode Run(const RunCommand& command, bool json);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_COMMANDS_H_
