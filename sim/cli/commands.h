// The commands of lockstep-sim and of the simulators built for applications. Every int result is an ExitCode
// (sim/hunt/hunt.h). `program` is the name by which the user invoked this executable.

#ifndef LOCKSTEP_SIM_CLI_COMMANDS_H_
#define LOCKSTEP_SIM_CLI_COMMANDS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/application.h"
#include "sim/explore/bounds.h"
#include "sim/hunt/hunt.h"
#include "sim/plan/generate/draw.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

enum class ClockKind : std::uint8_t { kReal, kVirtual, kExact };

// The flags of `serve`, which `hunt` with a command shares in part (docs/simulator/serve.md).
struct ServeCommand {
  std::vector<std::string> command;
  std::optional<std::uint64_t> seed;
  std::optional<std::string> plan_file;
  std::vector<std::string> kinds;   // faults or groups of them to generate, or "none"
  std::vector<std::string> faults;  // further ones, each as in a plan
  std::string prefix;
  std::optional<Duration> outage_max;
  std::int64_t nodes = 3;
  std::uint16_t first_port = 0;
  std::string endpoints = "hosts";  // or "urls", or "none"
  bool uses_stand_in = false;
  std::optional<Duration> timeout;
  bool fails_on_hints = false;
  ClockKind clock = ClockKind::kReal;
  std::optional<std::uint64_t> schedule;  // these two are for the exact clock
  bool double_check = false;
  std::optional<std::string> record;  // output paths
  std::optional<std::string> html;
};

// The commands that need sockets and threads (sim/shell).
struct ShellCommands {
  Plan (*plan_of)(const ServeCommand& command);
  int (*serve)(const ServeCommand& command, const std::string& program);
  int (*hunt)(const ServeCommand& command, HuntOptions options, const std::string& program);
  void (*control)(const std::string& url, const std::string& verb, const std::string& argument);
  int (*stand_in)(const std::string& directory, const std::vector<std::string>& arguments);
  int (*traced)(const std::vector<std::string>& command);
  void (*stop_with_stdin)();
};

// `application` is null for lockstep-sim. `shell` is null in a build without sim/shell.
int RunProgram(int argc, char** argv, const Application* application,
               const ShellCommands* shell = nullptr);

// Invalid arguments or input: RunProgram() prints the message and returns kExitUsage.
struct UsageError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct PlanSource {
  std::optional<std::uint64_t> seed;  // exactly one of `seed` and `file` is set
  std::optional<std::string> file;    // the path of a plan
  Budget budget = Budget::kWithin;    // for `seed`: whether faults stay within the fault model
  const Application* application = nullptr;
  PlanParameters parameters = {};              // in place of the plan's values
  std::optional<std::uint64_t> run_seed = {};  // for `file`: in place of its `seed` line
};

// Throws UsageError if the file is not a valid plan.
Plan LoadPlan(const PlanSource& source);

struct RunCommand {
  PlanSource plan;
  bool trace = false;
  bool show_plan = false;
  bool lists_probes = false;
  bool double_check = false;                   // runs the plan twice, and compares the runs
  std::optional<std::string> history_file;     // output path of the client history
  std::optional<std::string> trace_json;       // file for the trace as JSON lines; "-" is stdout
  std::optional<std::string> html;             // output path of the HTML report
  std::optional<std::uint64_t> trace_request;  // the only request whose trace is printed
  std::optional<std::uint64_t> stop_at;        // the trace event at which to stop for a debugger
};
// Runs one plan, and prints its summary and verdict.
int Run(const RunCommand& command, const std::string& program);

struct BenchmarkCommand {
  std::uint64_t seed = 1;
  std::int64_t operations_per_second = 20;
  std::int64_t seconds = 3000;  // minimum simulated time
};
// Measures the simulation speed for five-node clusters. Runs one generated plan after another, starting at `seed`.
int Benchmark(const BenchmarkCommand& command);

struct ShrinkCommand {
  PlanSource plan;
  unsigned jobs = 1;
  Duration time = Seconds(120);
  bool double_check = false;            // the failure is that two runs differ
  std::optional<std::string> out_file;  // default: standard output
  bool json = false;                    // prints the result as one JSON object instead
};
// Reports progress on standard error. Returns kExitClean with the shrunk plan; throws UsageError if the plan passes.
int ShrinkAndReport(const ShrinkCommand& command, const std::string& program);

namespace explore {

// An exhaustive search of Raft's states.
struct ExploreCommand {
  std::vector<std::string> scopes;  // empty: all
  bool list = false;                // prints the scopes and their bounds
  // Each replaces one bound of every scope. Overriding the node count suits only scopes that start with fresh nodes.
  std::vector<std::function<void(Bounds&)>> overrides;
  std::string override_flags;              // `overrides` as flags, each after a space
  std::uint64_t states = 200'000'000;      // limit per scope
  std::uint64_t memory_megabytes = 8'192;  // limit for the process
  std::optional<Duration> time;            // CPU time limit per scope
};
// Prints statistics, and the shortest sequence of steps to the first violation.
int Explore(const ExploreCommand& command, const std::string& program);

}  // namespace explore
}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLI_COMMANDS_H_
