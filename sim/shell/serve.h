// `lockstep-sim serve`, and `hunt` with a command. Both return an exit code, and throw UsageError.

#ifndef LOCKSTEP_SIM_SHELL_SERVE_H_
#define LOCKSTEP_SIM_SHELL_SERVE_H_

#include <string>

#include "sim/cli/commands.h"
#include "sim/hunt/hunt.h"
#include "sim/plan/generate/program.h"
#include "sim/shell/live_run.h"

namespace lockstep::sim {

int Serve(const ServeCommand& command, const std::string& program);
int HuntCommand(const ServeCommand& command, HuntOptions options, const std::string& program);

// These two translate the flags. GivenPlan() has no generated faults.
Plan GivenPlan(const ServeCommand& command);
ProgramPlanOptions PlanOptionsOf(const ServeCommand& command);

// Returns the recording as a plan, with its version and trace hash in a comment.
std::string RecordedPlan(const LiveResult& result);

// Replays the run, and writes its HTML report to `path`. The report cites the command `to_repeat`. Throws
// std::runtime_error if that fails, or if the replay differs.
void WriteReportOf(const LiveResult& result, const std::string& path, const std::string& to_repeat);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_SERVE_H_
