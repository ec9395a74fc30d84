// Runs the user's command once, on the clock that --clock names. With a virtual one, a new process of this program serves
// the cluster, at the root of a traced tree (clock/virtual_time.h).

#ifndef LOCKSTEP_SIM_SHELL_CLOCKED_RUN_H_
#define LOCKSTEP_SIM_SHELL_CLOCKED_RUN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/cli/commands.h"
#include "sim/plan/plan.h"
#include "sim/shell/live_run.h"
#include "sim/shell/stand_in.h"

namespace lockstep::sim {

// The property that a command breaks if it differs between two runs with one schedule.
inline constexpr char kEscape[] = "escape";
// Virtual time passes quickly, so a command that never ends would keep a processor busy.
inline constexpr Duration kVirtualTimeout = Seconds(3600);

struct ClockedRun {
  const ServeCommand& command;
  std::optional<Duration> timeout;
  std::uint64_t schedule = 0;  // for --clock exact
  // Keeps the command's output, instead of passing it on and reporting faults and hints on standard error.
  bool captures = false;
  bool profiles = false;  // sets LiveResult::profile
  // If not empty, a crash of the simulator leaves the recording so far and a stack trace in this directory.
  std::string crash_directory = {};
  const StandIn* stand_in = nullptr;  // for --stand-in
};

// Throws std::runtime_error if the command cannot be run in this way. REQUIRES: this process has one thread.
LiveResult RunOnClock(Plan plan, const ClockedRun& run);

// The root of the traced tree. Returns an exit code.
int RunTraced(const std::vector<std::string>& command);

// A result as text for another process of this program, and back. LiveResult::requests is left out.
std::string WriteLiveResult(const LiveResult& result);
LiveResult ReadLiveResult(const std::string& text);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCKED_RUN_H_
