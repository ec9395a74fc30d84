// Runs the command of `lock` or `elect` under a supervisor: a process that stops the command and all its descendants
// before the lease expires, even if lockstepctl has been killed or suspended.
//
// The command stays in lockstepctl's process group, so terminals and pipelines work as usual. The supervisor is a
// subreaper: no descendant escapes it through a new process group or session.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_JOB_JOB_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_JOB_JOB_H_

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/tools/ctl/job/program.h"

namespace lockstep::server::ctl {

// lockstepctl executes itself with this argument, a socket's file descriptor, and the command.
inline constexpr char kSupervisorArgument[] = "--supervise-job";

// The times at which the supervisor stops the job, unless a later message extends them.
struct JobDeadlines {
  std::chrono::steady_clock::time_point terminate;  // SIGTERM
  std::chrono::steady_clock::time_point kill;       // SIGKILL

  friend bool operator==(const JobDeadlines&, const JobDeadlines&) = default;
};

// A message from the supervisor, which does not print while the job runs: that could block.
enum class JobEvent : char {
  kLingering,   // the command has exited, and some of its descendants have not
  kTerminated,  // the job is being stopped because the lease is lost
  kFinished,
};

// `arguments` are those after kSupervisorArgument. Returns the command's exit status.
int SuperviseJob(const std::vector<std::string>& arguments);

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
