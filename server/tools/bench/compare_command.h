// `lockstep-bench compare`: starts two clusters and measures them in turns.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_COMPARE_COMMAND_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_COMPARE_COMMAND_H_

#include "server/tools/bench/options.h"

namespace lockstep::server::bench {

// Starts two clusters and measures them alternately. Always stops the nodes and removes their data.
ExitCode Compare(const CompareCommand& command, bool json);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_COMPARE_COMMAND_H_
