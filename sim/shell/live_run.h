// Runs a plan for an external program on real loopback ports, with simulated time paced by this process's clock.

#ifndef LOCKSTEP_SIM_SHELL_LIVE_RUN_H_
#define LOCKSTEP_SIM_SHELL_LIVE_RUN_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "server/node/base/address.h"
#include "sim/plan/plan.h"
#include "sim/program/profile.h"
#include "sim/shell/child.h"
#include "sim/shell/command_verdict.h"
#include "sim/shell/endpoints.h"
#include "sim/shell/live_recording.h"
#include "sim/world/run.h"

namespace lockstep::sim {

struct LiveOptions {
  std::vector<std::string> command;  // empty: serves until SIGINT or SIGTERM
  std::uint16_t first_port = 0;      // 0: any free ones
  EndpointForm endpoints = EndpointForm::kHosts;
  std::optional<Duration> timeout = {};
  // Faults and hints are reported on standard error, unless this is kCaptured.
  CommandOutput output = CommandOutput::kInherited;
  // Sets RunResult::starvation. It makes sense only with the real clock.
  bool measures_starvation = true;
  // Passes SIGINT on to the command, as a terminal would. REQUIRES: this process leads a process group of its own.
  bool forwards_interrupt = false;
  // With `addresses`, it is called at least once a second.
  OnRecorded on_recorded = nullptr;

  // ---- For sim/shell/stand_in.h

  // Takes the place of the variables that name this cluster.
  std::optional<Environment> environment = {};
  // If not empty, the only member listens here, and the plan's inputs are replayed first.
  std::vector<server::Address> addresses = {};
  // Called when the ports are first open, instead of printing the variables.
  std::function<void()> on_ready = nullptr;
};

struct LiveResult {
  RunResult run;
  Plan recorded;                                   // replays the run
  std::vector<std::string> log;                    // see Program::log()
  std::vector<std::vector<SeenRequest>> requests;  // to each cluster of the run
  ProgramProfile profile = {};                     // of those, if asked for (clocked_run.h)
  std::uint64_t calls = 0;
  int exit_code = 0;  // the command's, as a shell reports it, or kExitTimedOut
  std::string output;
  Duration took = {};  // on the command's clock
};

// Throws std::runtime_error if a port or a process is unavailable.
// REQUIRES: plan.settings.serves_program; this process has one thread.
LiveResult RunLive(const Plan& plan, const LiveOptions& options);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_LIVE_RUN_H_
