// Runs the command of `lock` or `elect` under a supervisor: a process that stops it before the lease expires.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_JOB_JOB_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_JOB_JOB_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/tools/ctl/job/program.h"
#include "server/tools/ctl/job/supervisor.h"

namespace lockstep::server::ctl {

// Returns the command's exit status once it and its descendants have exited. Meanwhile it polls
// `deadlines` for the times of SIGTERM and SIGKILL, and forwards SIGINT, SIGTERM and SIGHUP. Unavailable: nothing was
// started.
// REQUIRES: CatchInterrupts() was called.
absl::StatusOr<int> RunJob(const std::vector<std::string>& command,
                           const Program::Variables& variables,
                           const std::function<JobDeadlines()>& deadlines,
                           const std::function<void(JobEvent)>& on_event);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_JOB_JOB_H_
