// Runs a plan for an external program on real loopback ports, with virtual time paced by the real clock.

#ifndef LOCKSTEP_SIM_SHELL_LIVE_RUN_H_
#define LOCKSTEP_SIM_SHELL_LIVE_RUN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/plan/plan.h"
#include "sim/world/run.h"

namespace lockstep::sim {

inline constexpr int kExitTimedOut = 124;  // as in timeout(1)

struct LiveOptions {
  std::vector<std::string>
      command;                   // empty: prints the endpoints, and serves until SIGINT or SIGTERM
  std::uint16_t first_port = 0;  // 0: any free ones
  std::optional<Duration> timeout = {};
  bool records = true;
  // Keeps the command's output, instead of passing it on and reporting faults and hints on standard error.
  bool captures = false;
};

struct LiveResult {
  RunResult run;
  Plan recorded;                 // replays the run, if LiveOptions::records
  std::vector<Fault> faults;     // those that began
  std::vector<std::string> log;  // see Program::log()
  std::uint64_t calls = 0;
  int exit_code = 0;  // the command's, as a shell reports it, or kExitTimedOut
  std::string output;
};

// Throws std::runtime_error if a port or a process is unavailable.
// REQUIRES: plan.settings.serves_program; this process has one thread.
LiveResult RunLive(const Plan& plan, const LiveOptions& options);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_LIVE_RUN_H_
