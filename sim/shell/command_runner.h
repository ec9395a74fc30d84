// Runs the command of a hunt, in worker processes.

#ifndef LOCKSTEP_SIM_SHELL_COMMAND_RUNNER_H_
#define LOCKSTEP_SIM_SHELL_COMMAND_RUNNER_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/cli/commands.h"
#include "sim/plan/generate/program.h"
#include "sim/program/profile.h"
#include "sim/shell/clocked_run.h"
#include "sim/shell/live_run.h"
#include "sim/shell/stand_in.h"

namespace lockstep::sim {

class CommandRunner {
 public:
  using Faults = std::vector<Fault>;

  // Lowers the jobs of `hunt` to one if the runs would share ports. Throws std::runtime_error.
  // REQUIRES: `command` and `hunt` outlive this.
  CommandRunner(const ServeCommand& command, HuntOptions* hunt);

  // Runs the command without faults, and derives the timeout of later runs. Throws std::runtime_error unless it passes
  // and makes a call, and unless the faults that the user has given or injected begin when no other does.
  ProgramProfile RunHealthy();
  Duration timeout() const { return timeout_; }
  const ProgramPlanOptions& plan_options() const { return plan_options_; }

  // Runs the command once. `schedule` is for the exact clock. Unless `directory` is empty, a crash of this process leaves the recording so far and a stack
  // trace in it. REQUIRES: this is a worker process.
  LiveResult RunInWorker(const Faults& faults, std::uint64_t schedule,
                         const std::string& directory = "") const;

  // Runs the command with each set of faults, as many at once as the hunt allows. Passes each result and its index to
  // `done`, and abandons the other runs once that or `may_continue` returns false. Of a run that passes, the result has no recording.
  // A run that fails on a starved host is first repeated (StarvedRuns).
  void RunAll(const std::vector<Faults>& sets, std::uint64_t schedule,
              const std::function<bool(std::size_t, LiveResult)>& done,
              const std::function<bool()>& may_continue) const;

 private:
  // Sets the other fields of `run`.
  LiveResult Run(const Plan& plan, ClockedRun run) const;
  // Runs in a worker. Returns a result for ReadLiveResult().
  std::string RunHealthyInWorker() const;
  // Returns "" if the hunt can begin with this result of the run without faults.
  std::string ObjectionTo(const LiveResult& healthy) const;
  void CheckGivenFaults() const;

  const ServeCommand& command_;
  const HuntOptions& hunt_;
  const Plan healthy_;
  Duration timeout_;
  const ProgramPlanOptions plan_options_;
  std::optional<StandIn> stand_in_;
  bool uses_private_networks_ = false;
  mutable bool has_private_network_ = false;  // in a worker
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_COMMAND_RUNNER_H_
